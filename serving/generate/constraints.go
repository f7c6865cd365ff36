package generate

import "slices"

// penalize applies the repetition penalty to the logit of each distinct token in tokens (Keskar et al. 2019, CTRL).
func (s *sampler) penalize(logits []float32, tokens []int, penalty float32) {
	if penalty == 1 {
		return
	}
	s.before = s.before[:0]
	for _, token := range tokens {
		s.before = append(s.before, logits[token])
	}
	for i, token := range tokens {
		if logit := s.before[i]; logit < 0 {
			logits[token] = logit * penalty
		} else {
			logits[token] = logit / penalty
		}
	}
}

// banned appends to its first argument the tokens that the model's generation settings forbid as the next token.
// prompt is the length of the prompt at the start of tokens. The rules follow the logits processors of
// transformers.
func (m *Model) banned(to, tokens []int, prompt int) []int {
	g := &m.generation
	to = append(to, g.Suppress...)
	if len(tokens) == prompt {
		to = append(to, g.SuppressFirst...)
	}
	shortest := g.MinLength
	if g.MinNewTokens != nil {
		shortest = prompt + *g.MinNewTokens
	}
	if len(tokens) < shortest {
		to = append(to, m.ends...)
	}
	// ban prevents the given n-gram from being completed: if tokens ends with its first n-1 tokens, its last token
	// is forbidden.
	ban := func(run []int) {
		if n := len(run) - 1; n <= len(tokens) && slices.Equal(run[:n], tokens[len(tokens)-n:]) {
			to = append(to, run[n])
		}
	}
	for _, word := range g.BadWords {
		if len(word) > 1 || !slices.Contains(m.ends, word[0]) {
			ban(word)
		}
	}
	for i := 0; g.NoRepeat > 0 && i <= len(tokens)-g.NoRepeat; i++ {
		ban(tokens[i : i+g.NoRepeat])
	}
	return to
}

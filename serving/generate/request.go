package generate

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"unicode/utf8"
)

// Request asks for a prompt to be continued. [Model.Defaults] fills in the sampling settings that the model
// recommends. Its other generation settings, such as suppress_tokens, apply to every request.
type Request struct {
	Prompt      string
	Tokens      []int    // in the place of Prompt
	MaxTokens   int      // 0 means as many as there are places for
	Temperature float64  // 0 takes the likeliest token each time
	TopP        float64  // draws from the likeliest tokens that together have this probability; 0 means 1
	TopK        int      // draws from so many of the likeliest tokens; 0 means all
	Stop        []string // the text ends before the first of these, which may contain special tokens
	Seed        uint64   // of the draws; 0 is a seed like any other

	MinP float64 // draws from the tokens that have this fraction of the likeliest one's probability
	// RepetitionPenalty above 1 makes the tokens of the prompt and the text so far less likely. 0 means
	// the model's own, and 1 none.
	RepetitionPenalty float64
}

// Result is what was written.
type Result struct {
	Text         string // without the prompt, a stop word or an end token
	Tokens       []int  // all that were drawn, with those of a stop word and with an end token
	PromptTokens int
	Reason       string // "stop" at an end token or a stop word; "length" at MaxTokens or the last place
}

// RequestError is a fault of the request: asking again will not help.
type RequestError struct{ Message string }

// Error says what is wrong and what to do.
func (e *RequestError) Error() string { return e.Message }

func refuse(format string, args ...any) error { return &RequestError{fmt.Sprintf(format, args...)} }

// Stop words are sought after each token, in the time of all requests.
const (
	mostStops     = 64
	mostStopBytes = 1024
)

// mostTokenBytes is more than any token has, so that a huge prompt is refused before it is encoded.
const mostTokenBytes = 512

func (r Request) check() error {
	switch {
	case r.Prompt != "" && len(r.Tokens) > 0:
		return refuse("the prompt is given as text and as tokens: give one of them")
	case r.MaxTokens < 0:
		return refuse("at most %d tokens are asked for: want 1 or more", r.MaxTokens)
	case !(r.Temperature >= 0) || math.IsInf(r.Temperature, 0):
		return refuse("the temperature is %v: want 0 for the likeliest token, or more, such as 0.8", r.Temperature)
	case !(r.TopP >= 0 && r.TopP <= 1):
		return refuse("top-p is %v: want a probability up to 1, such as 0.9", r.TopP)
	case !(r.MinP >= 0 && r.MinP <= 1):
		return refuse("min-p is %v: want a fraction from 0 to 1, such as 0.05", r.MinP)
	case r.RepetitionPenalty != 0 && !(r.RepetitionPenalty >= 1e-6 && r.RepetitionPenalty <= 1e6):
		return refuse("the repetition penalty is %v: want 1 for none, or a factor such as 1.1", r.RepetitionPenalty)
	case r.TopK < 0:
		return refuse("top-k is %d: want a number of tokens, or 0 for all", r.TopK)
	case len(r.Stop) > mostStops:
		return refuse("there are %d stop words: want at most %d", len(r.Stop), mostStops)
	}
	for i, word := range r.Stop {
		if word == "" || len(word) > mostStopBytes || !utf8.ValidString(word) {
			return refuse("stop word %d has %d bytes: want 1 to %d bytes of UTF-8", i+1, len(word), mostStopBytes)
		}
	}
	return nil
}

// sequence is a request that is being answered.
type sequence struct {
	prompt, most int // tokens
	choice       choice
	penalty      float32       // for repetition
	news         chan struct{} // there is a piece, or it has ended

	cache cache // the loop's own

	// The loop writes these while it holds the model's lock, and not after the end.
	tokens []int // the prompt's, then those that were drawn
	text   text
	reason string
	ended  bool
	err    error
}

// sequence checks and encodes a request.
func (m *Model) sequence(r Request) (*sequence, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	if len(r.Prompt)/mostTokenBytes > m.places {
		return nil, refuse("the prompt has %d bytes, and the model has places for %d tokens: shorten it", len(r.Prompt), m.places)
	}
	prompt := slices.Clone(r.Tokens)
	if len(prompt) == 0 {
		prompt = m.tokenizer.Encode(r.Prompt)
	}
	cached := m.limits.pages * pagePlaces
	switch {
	case len(prompt) == 0:
		return nil, refuse("the prompt is empty: give some text to continue")
	case len(prompt) >= m.places:
		return nil, refuse("the prompt has %d tokens, and the model has %d places for prompt and answer: shorten it", len(prompt), m.places)
	case len(prompt) >= cached:
		return nil, refuse("the prompt has %d tokens, and the cache has room for %d of prompt and answer: shorten it, or allow a larger cache", len(prompt), cached)
	}
	// A token's text may depend on those before it: the first of a text loses its space.
	stream := m.tokenizer.Stream()
	for _, token := range prompt {
		if token < 0 || token >= m.vocabulary {
			return nil, refuse("the prompt has token %d: the model's go from 0 to %d", token, m.vocabulary-1)
		}
		stream.Add(token)
	}
	s := &sequence{
		prompt: len(prompt), most: min(m.places, cached), tokens: prompt, news: make(chan struct{}, 1),
		choice:  choice{r.Temperature, r.TopP, r.MinP, r.TopK, rand.New(rand.NewPCG(r.Seed, 0x9e3779b97f4a7c15))},
		penalty: float32(cmp.Or(r.RepetitionPenalty, *cmp.Or(m.generation.Penalty, new(1.0)))),
		text:    text{tokenizer: m.tokenizer, stream: stream},
	}
	if r.MaxTokens > 0 {
		s.most = s.prompt + min(r.MaxTokens, s.most-s.prompt)
	}
	for _, word := range r.Stop {
		s.text.stops = append(s.text.stops, []byte(word))
	}
	return s, nil
}

// accept adds a token that was drawn, and reports whether it is the last.
func (s *sequence) accept(token int, isEnd bool) bool {
	s.tokens = append(s.tokens, token)
	stopped := !isEnd && s.text.addToken(token)
	if !stopped && !isEnd && len(s.tokens) < s.most {
		return false
	}
	s.reason = "length"
	if stopped || s.text.add(s.text.stream.Flush(), true) || isEnd {
		s.reason = "stop"
	}
	return true
}

func (s *sequence) result() Result {
	return Result{Text: string(s.text.bytes[:s.text.sure()]), Tokens: slices.Clone(s.tokens[s.prompt:]), PromptTokens: s.prompt, Reason: s.reason}
}

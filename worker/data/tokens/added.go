package tokens

import (
	"strings"
	"unicode/utf8"
)

// addedToken is a token that is matched literally in the text, before the model tokenizes the rest.
type addedToken struct {
	Content    string `json:"content"`
	SingleWord bool   `json:"single_word"` // doesn't match inside a word
	LStrip     bool   `json:"lstrip"`      // consumes the preceding white space
	RStrip     bool   `json:"rstrip"`      // consumes the following white space
	Normalized bool   `json:"normalized"`  // is matched after normalization
	Special    bool   `json:"special"`     // is left out of decoded text
	ID         int32  `json:"id"`
	weak       bool   // from added_tokens.json, whose flags are guesses
}

// addTokens registers the added tokens and assigns their IDs as Hugging Face's library does. A token that is not in
// the model's vocabulary gets the next free ID, regardless of the ID in the file.
func (t *Tokenizer) addTokens(added []addedToken) {
	next := int32(len(t.tokens))
	t.added, t.special = map[string]int32{}, map[string]bool{}
	var raw, normalized []addedToken
	for _, a := range added {
		if a.Content == "" {
			continue
		}
		id, ok := t.ID(a.Content)
		a.ID = int32(id)
		if !ok {
			a.ID = next
			next++
		}
		t.added[a.Content], t.size = a.ID, max(t.size, int(next))
		t.special[a.Content] = t.special[a.Content] || a.Special
		if a.Normalized {
			a.Content = t.normalizer.apply(a.Content)
			normalized = append(normalized, a)
		} else {
			raw = append(raw, a)
		}
		t.tokens[a.ID] = a.Content
	}
	t.raw, t.normalized = newFinder(raw), newFinder(normalized)
}

// finder locates a tokenizer's added tokens, such as special tokens, in a text. It uses leftmost-longest matching.
type finder struct {
	tokens []addedToken
	trie   *trie
	begins [256]bool
}

func newFinder(tokens []addedToken) *finder {
	f := &finder{tokens: tokens}
	places := map[string]int32{}
	for i, t := range tokens {
		if _, taken := places[t.Content]; !taken && t.Content != "" {
			places[t.Content], f.begins[t.Content[0]] = int32(i), true
		}
	}
	f.trie = newTrie(places)
	return f
}

// split calls token for each added token, and text for each stretch of text between them, with its offset.
func (f *finder) split(s string, token func(id int32), text func(s string, at int)) {
	done, blank := 0, 0 // end of the last token, and end of the last white space that a token consumed
	for at := 0; at < len(s) && len(f.tokens) > 0; {
		if !f.begins[s[at]] {
			at++
			continue
		}
		k, n := f.trie.longest(0, s[at:])
		if n == 0 {
			at++
			continue
		}
		t, start, end := &f.tokens[k], at, at+n
		at = end
		if t.SingleWord {
			before, _ := utf8.DecodeLastRuneInString(s[:start])
			if after, _ := head(s[end:]); (classOf(before)|after)&wordly != 0 {
				continue
			}
		}
		if t.LStrip && done < start {
			start = done + len(strings.TrimRightFunc(s[done:start], isSpace))
		}
		if t.RStrip {
			blank = while(s, max(end, blank), space, space)
			end = blank
		}
		if done < start {
			text(s[done:start], done)
		}
		if !t.LStrip || done < end { // otherwise the previous token has consumed all of it
			token(t.ID)
		}
		done = end
	}
	if done < len(s) {
		text(s[done:], done)
	}
}

// Package texts converts text to model inputs, with the same hashing or tokenization as in training.
package texts

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
)

// A Reader converts strings to the token IDs or hash buckets that a text model with a single input takes.
type Reader rowinput.Texts

// For returns a Reader for a model whose bundle describes its text preprocessing, and nil for any other model.
func For(p *bundle.Preprocessing, inputs []serving.Spec) *Reader {
	if p == nil || len(inputs) != 1 || len(inputs[0].Shape) != 2 || !inputs[0].Batched() || inputs[0].Row() < 1 {
		return nil
	}
	input := inputs[0]
	var encode func(text string, to []int) error
	count := func(text string) int { // encodes into a longer row, and looks for the first unused element
		row := slices.Repeat([]int{-1}, input.Row()+1)
		_ = encode(text, row) // Read reports the error
		return slices.Index(append(row, -1), -1)
	}
	switch {
	case p.Hashing != nil && hashes(*p.Hashing) && p.Hashing.Most == input.Row():
		encode = func(text string, to []int) error {
			Hash(text, *p.Hashing, to)
			return nil
		}
	case p.Tokenizer != nil:
		encode, count = tokenized(*p.Tokenizer)
	case len(p.Tokens) > 0:
		encode = vocabularyOf(p.Tokens).number
	default:
		return nil
	}
	return (*Reader)(rowinput.NewTexts(input, encode, count))
}

// Specs returns the input that r accepts in place of the model's input: one string per row.
func (r *Reader) Specs() []serving.Spec { return (*rowinput.Texts)(r).Specs() }

// Read converts text input to the model's input. It returns any other input unchanged.
func (r *Reader) Read(in []serving.Tensor) ([]serving.Tensor, error) {
	return (*rowinput.Texts)(r).Read(in)
}

// Engine wraps a serving.Engine so that it accepts text.
type Engine struct {
	serving.Engine
	Reader *Reader
}

// Inputs returns the spec of the text input.
func (e Engine) Inputs() []serving.Spec { return e.Reader.Specs() }

// Run converts the text and runs the model.
func (e Engine) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	in, err := e.Reader.Read(in)
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	return e.Engine.Run(in)
}

// Clone returns another engine for the same model.
func (e Engine) Clone() serving.Engine { return Engine{e.Engine.Clone(), e.Reader} }

// A vocabulary maps tokens to IDs.
type vocabulary struct {
	numbers map[string]int
	longest int // length of the longest token, in bytes
}

func vocabularyOf(tokens []string) vocabulary {
	v := vocabulary{numbers: make(map[string]int, len(tokens))}
	for i, token := range tokens {
		v.numbers[token] = i
		v.longest = max(v.longest, len(token))
	}
	return v
}

// number tokenizes text by greedy longest match and stores the token IDs in the given slice. If there are more
// tokens than fit, it keeps the last ones.
func (v vocabulary) number(text string, to []int) error {
	if text == "" {
		return errors.New("it is empty")
	}
	var found []int
	for rest := text; rest != ""; {
		n := min(v.longest, len(rest))
		for n > 0 {
			if number, ok := v.numbers[rest[:n]]; ok {
				found = append(found, number)
				break
			}
			n--
		}
		if n == 0 {
			return fmt.Errorf("the model has no token for %q", []rune(rest)[0])
		}
		rest = rest[n:]
		if len(found) >= 2*len(to) {
			found = slices.Delete(found, 0, len(to))
		}
	}
	copy(to, found[max(len(found)-len(to), 0):])
	return nil
}

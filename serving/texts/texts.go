// Package texts makes a model's numbers of texts, as the program did that trained it.
package texts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/v2"
)

// Reader reads the texts of a model with one input.
type Reader struct {
	input   serving.Spec
	numbers func(text string, to []int) error // zeros, as many as a row has
}

// For is the reader of a model whose bundle says how its texts became numbers; nil for any other.
func For(p *bundle.Preprocessing, inputs []serving.Spec) *Reader {
	if p == nil || len(inputs) != 1 || len(inputs[0].Shape) != 2 || !inputs[0].Batched() || inputs[0].Row() < 1 {
		return nil
	}
	r := &Reader{input: inputs[0]}
	switch {
	case p.Hashing != nil && hashes(*p.Hashing) && p.Hashing.Most == r.input.Row():
		r.numbers = func(text string, to []int) error {
			Hash(text, *p.Hashing, to)
			return nil
		}
	case p.Tokenizer != nil:
		r.numbers = tokenized(*p.Tokenizer)
	case len(p.Tokens) > 0:
		r.numbers = vocabularyOf(p.Tokens).number
	default:
		return nil
	}
	return r
}

// Specs are what it takes in place of the model's input: a text a row.
func (r *Reader) Specs() []serving.Spec {
	return []serving.Spec{{Name: r.input.Name, Type: serving.BYTES, Shape: []int{serving.Open}}}
}

// Read makes numbers of the input if it is texts.
func (r *Reader) Read(in []serving.Tensor) ([]serving.Tensor, error) {
	if len(in) != 1 || in[0].Type != serving.BYTES || in[0].Name != r.input.Name {
		return in, nil // whoever computes says whether it is right
	}
	texts, err := serving.Strings(in[0].Data)
	if err != nil {
		return nil, err
	}
	if len(texts) == 0 || len(texts) != in[0].Rows() {
		return nil, fmt.Errorf("input %s is %d texts of shape %v: want one a row", r.input.Name, len(texts), in[0].Shape)
	}
	out := serving.Tensor{Name: r.input.Name, Type: r.input.Type, Shape: []int{len(texts), r.input.Row()}}
	row := make([]int, r.input.Row())
	for i, text := range texts {
		clear(row)
		if err := r.numbers(text, row); err != nil {
			return nil, fmt.Errorf("text %d: %w", i+1, err)
		}
		for _, v := range row {
			if out.Data, err = v2.AppendNumber(out.Data, strconv.Itoa(v), out.Type); err != nil {
				return nil, err
			}
		}
	}
	return []serving.Tensor{out}, nil
}

// Engine is an engine that takes texts.
type Engine struct {
	serving.Engine
	Reader *Reader
}

// Inputs are the texts.
func (e Engine) Inputs() []serving.Spec { return e.Reader.Specs() }

// Run reads them, and computes.
func (e Engine) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	in, err := e.Reader.Read(in)
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	return e.Engine.Run(in)
}

// Clone is another one for the same model.
func (e Engine) Clone() serving.Engine { return Engine{e.Engine.Clone(), e.Reader} }

// vocabulary numbers tokens.
type vocabulary struct {
	numbers map[string]int
	longest int // bytes of a token
}

func vocabularyOf(tokens []string) vocabulary {
	v := vocabulary{numbers: make(map[string]int, len(tokens))}
	for i, token := range tokens {
		v.numbers[token] = i
		v.longest = max(v.longest, len(token))
	}
	return v
}

// number cuts a text into tokens, the longest that fit. What is longer than a row loses its beginning.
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

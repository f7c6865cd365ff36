package rowinput

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/v2"
)

// ErrText is wrapped by the errors about a request that was meant as texts, as opposed to token IDs.
var ErrText = errors.New("the model takes one text per row")

// OneText reports whether r's rows are single strings.
func OneText(r *Reader) bool {
	return r.input.Type == serving.BYTES && r.Width() == 1 && !variable(r.input)
}

// Texts converts strings to the token IDs or hash buckets that a text model takes.
type Texts struct {
	input  serving.Spec
	encode func(text string, to []int) error
	count  func(text string) int
}

// NewTexts returns a Texts for a model's only input. encode fills one zeroed row. count returns the number of IDs of
// a whole text, and may stop counting once they exceed a row.
func NewTexts(input serving.Spec, encode func(text string, to []int) error, count func(text string) int) *Texts {
	return &Texts{input, encode, count}
}

// Specs returns the input that t accepts in place of the model's input: one string per row.
func (t *Texts) Specs() []serving.Spec {
	return []serving.Spec{{Name: t.input.Name, Type: serving.BYTES, Shape: []int{serving.Open}}}
}

// Read converts text input to the model's input. It returns any other input unchanged.
func (t *Texts) Read(in []serving.Tensor) ([]serving.Tensor, error) {
	if len(in) != 1 || in[0].Type != serving.BYTES || in[0].Name != t.input.Name {
		return in, nil // the model validates it
	}
	texts, err := serving.Strings(in[0].Data)
	if err != nil {
		return nil, err
	}
	if len(texts) == 0 || len(texts) != in[0].Rows() {
		return nil, fmt.Errorf("input %s has %d strings and shape %v: want one string per row", t.input.Name, len(texts), in[0].Shape)
	}
	out := serving.Tensor{Name: t.input.Name, Type: t.input.Type, Shape: []int{len(texts), t.input.Row()}}
	row := make([]int, t.input.Row())
	for i, text := range texts {
		clear(row)
		if err := t.encode(text, row); err != nil {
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

// Truncation returns a warning about the first text that Read would truncate, or "" if there is none. before is the
// number of rows that precede in.
func (t *Texts) Truncation(in []serving.Tensor, before int) string {
	if len(in) != 1 || in[0].Type != serving.BYTES {
		return ""
	}
	texts, _ := serving.Strings(in[0].Data) // Read reports the error
	for i, text := range texts {
		if t.count(text) > t.input.Row() {
			return fmt.Sprintf("row %d is the first text with more than the model's %d tokens: such texts are truncated", before+i+1, t.input.Row())
		}
	}
	return ""
}

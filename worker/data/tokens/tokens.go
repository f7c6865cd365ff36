// Package tokens tokenizes text and splits a long token sequence into windows for training a language model on
// next-token prediction:
//
//	text, vocabulary, err := tokens.Text("opticks.txt")
//	seen, next, err := tokens.Windows{Tokens: text, Length: 64, Vocabulary: vocabulary.Size()}.Columns()
//	set, err := data.New(seen, next)
//
// The sequence may also be a flat file of token IDs, or any one-dimensional array. A pretrained model needs the
// [Tokenizer] that it was trained with:
//
//	tokenizer, err := tokens.ReadTokenizer("gpt2/tokenizer.json")
//	text, err := tokenizer.Text("opticks.txt")
package tokens

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// Open memory-maps a flat file of little-endian token IDs without a header. kind is Uint16 or Uint32, or Uint8 to
// read any file as input for a byte-level model.
func Open(path string, kind data.Kind) (*data.Array, error) {
	if kind != data.Uint8 && kind != data.Uint16 && kind != data.Uint32 {
		return nil, fmt.Errorf("data file %s: tokens of %v: want uint8, uint16 or uint32", path, kind)
	}
	f, err := mapped.Open(path)
	if err != nil {
		return nil, err
	}
	if n := len(f.Bytes); n == 0 || n%kind.Size() != 0 {
		return nil, f.Fail(fmt.Errorf("has %d bytes, which is not a whole number of %v tokens: it is truncated, or has another type", n, kind))
	}
	return &data.Array{Name: "data file " + path, Kind: kind, Shape: []int{len(f.Bytes) / kind.Size()}, Bytes: f.Bytes, File: f}, nil
}

// exact is the limit up to which float32 represents every integer.
const exact = 1 << 24

// Windows splits a token sequence into fixed-length samples.
type Windows struct {
	Tokens     *data.Array // one-dimensional
	Length     int         // tokens per sample
	Step       int         // stride between windows; 0 means Length
	Vocabulary int         // vocabulary size; all token IDs must be less
}

// Columns returns the input tokens of each window, and the targets, which are the same tokens shifted by one
// position. If Step equals Length, each token is a target once.
func (w Windows) Columns() (seen, next data.Column, err error) {
	if w.Step == 0 {
		w.Step = w.Length
	}
	a := w.Tokens
	switch {
	case w.Length < 1 || w.Step < 0:
		return nil, nil, fmt.Errorf("windows of %d tokens, %d apart: want at least 1", w.Length, w.Step)
	case w.Vocabulary < 1 || w.Vocabulary > exact:
		return nil, nil, fmt.Errorf("a vocabulary of %d tokens: want 1 to %d", w.Vocabulary, exact)
	case len(a.Shape) != 1:
		return nil, nil, fmt.Errorf("%s: has shape %v: want a sequence of tokens, which has one dimension", a.Name, a.Shape)
	case a.Len() <= w.Length:
		return nil, nil, fmt.Errorf("%s: has %d tokens: a window needs %d, plus one target", a.Name, a.Len(), w.Length)
	}
	return window{w, 0}, window{w, 1}, nil
}

// window is a data.Column in which each sample is one window of tokens. The field offset shifts every window: it is
// 0 for the inputs and 1 for the targets.
type window struct {
	Windows
	offset int
}

func (w window) Len() int       { return (w.Tokens.Len()-1-w.Length)/w.Step + 1 }
func (w window) Width() int     { return w.Length }
func (w window) String() string { return w.Tokens.Name }

// badToken wraps the error for a token ID that is outside the vocabulary. It is permanent, so a restart would hit
// it again.
type badToken struct{ error }

// BadInput returns true, so that the job fails without a restart.
func (badToken) BadInput() bool { return true }

func (w window) Read(sample int, to []float32) error {
	at := sample*w.Step + w.offset
	if err := w.Tokens.Numbers(at, to); err != nil {
		return err
	}
	for i, v := range to {
		if !(v >= 0 && v < float32(w.Vocabulary)) {
			return badToken{fmt.Errorf("%s: token %d is %v, want one below %d, the size of the vocabulary", w.Tokens.Name, at+i, v, w.Vocabulary)}
		}
	}
	return nil
}

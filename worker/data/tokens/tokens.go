// Package tokens turns text into tokens, and cuts a long sequence of them into windows. A language
// model sees a window, and is to say after each token which one follows.
//
//	text, vocabulary, err := tokens.Text("opticks.txt")
//	seen, next, err := tokens.Windows{Tokens: text, Length: 64, Vocabulary: vocabulary.Size()}.Columns()
//	set, err := data.New(seen, next)
//
// The sequence may also be a flat file of token numbers, or any array of one dimension. A pretrained
// model needs the tokens that it was trained on, which its Tokenizer makes:
//
//	tokenizer, err := tokens.ReadTokenizer("gpt2/tokenizer.json")
//	text, err := tokenizer.Text("opticks.txt")
package tokens

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// Open maps a flat file of token numbers: uint16 or uint32, little-endian, without a header, or
// bytes (uint8) for a model that reads any file byte by byte.
func Open(path string, kind data.Kind) (*data.Array, error) {
	if kind != data.Uint8 && kind != data.Uint16 && kind != data.Uint32 {
		return nil, fmt.Errorf("data file %s: tokens of %v: want uint8, uint16 or uint32", path, kind)
	}
	f, err := mapped.Open(path)
	if err != nil {
		return nil, err
	}
	if n := len(f.Bytes); n == 0 || n%kind.Size() != 0 {
		return nil, f.Fail(fmt.Errorf("has %d bytes, which are no number of tokens of %v: it was cut off, or is of another type", n, kind))
	}
	return &data.Array{Name: "data file " + path, Kind: kind, Shape: []int{len(f.Bytes) / kind.Size()}, Bytes: f.Bytes, File: f}, nil
}

// exact is the first whole number whose successor float32 doesn't tell from it.
const exact = 1 << 24

// Windows are parts of a sequence of tokens, each a sample.
type Windows struct {
	Tokens     *data.Array // of one dimension
	Length     int         // tokens that a sample shows
	Step       int         // from one window's beginning to the next one's; 0 means Length
	Vocabulary int         // tokens are below
}

// Columns are the tokens of the windows, and those that follow each: the same, one further on.
// Where Step is Length, each token is to be predicted once.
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
		return nil, nil, fmt.Errorf("%s: has %d tokens: a window takes %d, and one that follows", a.Name, a.Len(), w.Length)
	}
	return window{w, 0}, window{w, 1}, nil
}

// window is a column of windows, which begin some tokens late.
type window struct {
	Windows
	late int
}

func (w window) Len() int       { return (w.Tokens.Len()-1-w.Length)/w.Step + 1 }
func (w window) Width() int     { return w.Length }
func (w window) String() string { return w.Tokens.Name }

// badToken is an error that a restart would meet again.
type badToken struct{ error }

// BadInput makes a job end with the error at once.
func (badToken) BadInput() bool { return true }

func (w window) Read(sample int, to []float32) error {
	at := sample*w.Step + w.late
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

package tokens

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/worker/data"
)

// Text tokenizes a text file without adding special tokens. Use the result as Windows.Tokens. The file may be in
// UTF-8, UTF-16 or a code page. CRLF line endings are converted to \n.
func (t *Tokenizer) Text(path string) (*data.Array, error) {
	a := &data.Array{Name: "data file " + path, Kind: data.Uint32}
	file, err := readFile(path)
	if err == nil {
		file, err = text.Decode(file)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Name, withoutPath(err))
	}
	tokens := t.Plain(strings.ReplaceAll(string(file), "\r\n", "\n"))
	if len(tokens) == 0 {
		return nil, fmt.Errorf("%s: contains no text", a.Name)
	}
	a.Shape, a.Bytes = []int{len(tokens)}, make([]byte, 0, 4*len(tokens))
	for _, id := range tokens {
		a.Bytes = binary.LittleEndian.AppendUint32(a.Bytes, uint32(id))
	}
	return a, nil
}

// Padded returns a column with exactly length tokens per text, as input for a classifier. A longer text is
// truncated at the end, or at the start if truncation_side is left, but keeps its special tokens. A shorter text is
// padded on the right with pad, the model's pad_token_id. Texts are encoded when they are read, so the caller must
// not modify the slice.
func (t *Tokenizer) Padded(texts []string, length, pad int) (data.Column, error) {
	special := len(t.Encode(""))
	switch {
	case len(texts) == 0:
		return nil, errors.New("there are no texts to tokenize")
	case length <= special:
		return nil, fmt.Errorf("texts of %d tokens: want at least %d, because %d are special tokens", length, special+1, special)
	case pad < 0 || pad >= exact:
		return nil, fmt.Errorf("texts padded with token %d: want the model's pad_token_id, or its eos_token_id if it has none", pad)
	}
	return padded{t, texts, length, length - special, pad}, nil
}

type padded struct {
	t                 *Tokenizer
	texts             []string
	length, room, pad int
}

func (p padded) Len() int       { return len(p.texts) }
func (p padded) Width() int     { return p.length }
func (p padded) String() string { return "tokens of texts" }

func (p padded) Read(sample int, to []float32) error {
	tokens := p.t.Plain(p.texts[sample])
	if p.t.keepsEnd {
		tokens = tokens[max(len(tokens)-p.room, 0):]
	}
	tokens = p.t.single.fill(make([]int, 0, p.length), tokens[:min(len(tokens), p.room)], nil)
	for i := range p.length {
		to[i] = float32(p.pad)
		if i < len(tokens) {
			to[i] = float32(tokens[i])
		}
	}
	return nil
}

// readFile reads a local file or an object in an object store.
func readFile(path string) ([]byte, error) {
	local, err := mirror.Local(path)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(local)
}

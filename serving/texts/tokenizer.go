package texts

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/data/tokens"
)

// tokenized returns functions that tokenize text as Tokenizer.Padded did in training, and count its tokens. The
// tokenizer is parsed on first use.
func tokenized(by bundle.Tokenizer) (encode func(text string, to []int) error, count func(text string) int) {
	read := sync.OnceValues(func() (*tokens.Tokenizer, error) { return tokens.ParseTokenizer(by.File) })
	count = func(text string) int {
		tokenizer, err := read()
		if err != nil {
			return 0 // encode reports the error
		}
		return len(tokenizer.Encode(text))
	}
	return func(text string, to []int) error {
		tokenizer, err := read()
		if err != nil {
			return fmt.Errorf("the bundle's tokenizer: %w", err)
		}
		column, err := tokenizer.Padded([]string{text}, len(to), by.Pad)
		if err != nil {
			return err
		}
		row := make([]float32, len(to))
		err = column.Read(0, row)
		for i, token := range row {
			to[i] = int(token)
		}
		return err
	}, count
}

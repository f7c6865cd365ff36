package tokens

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/text"
)

// olderFiles lists the tokenizer files that predate tokenizer.json.
var olderFiles = []string{"vocab.txt", "vocab.json", "tokenizer.model", "spiece.model", "sentencepiece.bpe.model"}

const convert = "create one in transformers with AutoTokenizer.from_pretrained(folder).save_pretrained(folder)"

// ReadTokenizer reads a Hugging Face tokenizer. path is a tokenizer.json file, or a directory that contains one or
// BERT's vocab.txt. For a directory, tokenizer_config.json, special_tokens_map.json and added_tokens.json are also
// applied. An unsupported step, pattern or setting causes an error that names it. Unknown settings are listed in a
// warning on standard error.
func ReadTokenizer(path string) (*Tokenizer, error) {
	local, err := mirror.Local(path)
	if err != nil {
		return nil, fmt.Errorf("tokenizer %s: %w", path, err)
	}
	switch info, err := os.Stat(local); {
	case err == nil && info.IsDir():
		return ReadTokenizerFiles(func(name string) string { return filepath.Join(local, name) })
	case err == nil && slices.Contains(olderFiles, info.Name()):
		return nil, fmt.Errorf("tokenizer %s: want a tokenizer.json: %s", local, convert)
	}
	return new(config).read(local, nil)
}

// ReadTokenizerFiles is like ReadTokenizer, for files that may be in several directories. path returns the location
// of the named file, which need not exist.
func ReadTokenizerFiles(path func(name string) string) (*Tokenizer, error) {
	c, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	file := path("tokenizer.json")
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return c.read(file, nil)
	}
	if converted := c.wordList(path("vocab.txt")); converted != nil {
		return c.read(path("vocab.txt"), converted)
	}
	for _, name := range olderFiles {
		if _, err := os.Stat(path(name)); err == nil {
			return nil, fmt.Errorf("tokenizer %s: has %s but no tokenizer.json: %s", filepath.Dir(path(name)), name, convert)
		}
	}
	return nil, fmt.Errorf("tokenizer %s: has no tokenizer.json: copy it from the base model", filepath.Dir(file))
}

// read parses a tokenizer.json and applies the settings in c to it. The JSON is taken from file or, if file is nil,
// read from path.
func (c *config) read(path string, file []byte) (t *Tokenizer, err error) {
	if file == nil {
		if file, err = os.ReadFile(path); err == nil {
			file, err = text.Decode(file)
		}
	}
	if err == nil {
		t, err = c.tokenizer(file)
	}
	if err != nil {
		return nil, fmt.Errorf("tokenizer %s: %w", path, withoutPath(err))
	}
	c.warning.Print("tokenizer " + filepath.Dir(path))
	return t, nil
}

package tokens

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestWordLists(t *testing.T) {
	read := func(config string) (*Tokenizer, error) {
		dir := t.TempDir()
		for name, content := range map[string]string{"vocab.txt": "[PAD]\r\n[UNK]\r\n[CLS]\r\n[SEP]\r\n[MASK]\r\ncafe\r\nCafé\r\n##s\r\n", "tokenizer_config.json": config} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return ReadTokenizer(dir)
	}
	for config, want := range map[string][]int{`{}`: {2, 5, 7, 4, 1, 3}, `{"do_lower_case": false}`: {2, 6, 7, 4, 1, 3}} {
		tokenizer, err := read(config)
		if err != nil {
			t.Fatal(err)
		}
		if got := tokenizer.Encode("Cafés [MASK]!"); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", config, got, want)
		}
	}
	for _, config := range []string{`{"tokenizer_class": "BertJapaneseTokenizer"}`, `{"do_basic_tokenize": false}`, `{"never_split": ["a.b"]}`} {
		_, err := read(config)
		refused(t, err, "has vocab.txt but no tokenizer.json")
	}
}

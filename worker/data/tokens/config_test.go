package tokens

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/internal/ml/settings/settingstest"
)

// readBeside reads a tokenizer of testdata beside other files, and also returns its warning.
func readBeside(t *testing.T, base string, files map[string]json.RawMessage) (tokenizer *Tokenizer, warning string, err error) {
	t.Helper()
	packed, err := os.Open(filepath.Join("testdata", base+".json.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	if files["tokenizer.json"] == nil {
		if files["tokenizer.json"], err = io.ReadAll(unpacked); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	warning = settingstest.Stderr(t, func() { tokenizer, err = ReadTokenizer(dir) })
	return tokenizer, warning, err
}

func TestSettingsOfTransformers(t *testing.T) {
	for i, c := range settingstest.Cases[struct {
		Base   string
		Files  map[string]json.RawMessage // "steps" is a tokenizer.json that transformers saved, without its vocabulary
		Texts  []string
		Tokens [][]int
		Cut    []float32
	}](t, "settings.json") {
		if unknown := settings.Check(c.Files["steps"], fileKeys, tokenizerFile{}).Unknown; unknown != nil {
			t.Errorf("case %d: the keys %q of tokenizer.json need a field or a rule", i, unknown)
		}
		read, warning, err := readBeside(t, c.Base, c.Files)
		if err != nil || warning != "" {
			t.Errorf("case %d: error %v, warning %q", i, err, warning)
			continue
		}
		tokenizer, err := ParseTokenizer(read.JSON()) // as a bundle has it
		if err != nil {
			t.Fatal(err)
		}
		for j, text := range c.Texts {
			if got := tokenizer.Encode(text); !slices.Equal(got, c.Tokens[j]) || !slices.Equal(got, read.Encode(text)) {
				t.Errorf("case %d, %s with %s: %q is\n%v, want\n%v", i, c.Base, c.Files[configFile], text, got, c.Tokens[j])
			}
		}
		got := make([]float32, len(c.Cut))
		if column, err := tokenizer.Padded(c.Texts, len(got), 0); err != nil || column.Read(0, got) != nil || !slices.Equal(got, c.Cut) {
			t.Errorf("case %d: truncated to %v, want %v; error %v", i, got, c.Cut, err)
		}
	}
}

func TestLowerCaseWithoutANormalizer(t *testing.T) {
	tokenizer, _, err := readBeside(t, "uncased", map[string]json.RawMessage{
		"tokenizer.json": []byte(`{"model": {"type": "WordPiece", "unk_token": "?", "vocab": {"?": 0, "a": 1, "A": 2}}}`),
		configFile:       []byte(`{"tokenizer_class": "BertTokenizer", "do_lower_case": true}`),
	})
	if err != nil || !slices.Equal(tokenizer.Encode("A"), []int{1}) {
		t.Errorf("A is not lowered; error %v", err)
	}
}

func TestRefusedAndIgnoredSettings(t *testing.T) {
	for _, c := range []struct{ file, text, refusal, warning string }{
		{configFile, `{"split_special_tokens": true}`, "split_special_tokens is true", ""},
		{configFile, `{"do_lower_case": "no"}`, `"do_lower_case" can't be a JSON string`, ""},
		{configFile, `{`, "tokenizer_config.json: is not JSON", ""},
		{configFile, `{"added_tokens_decoder": {"3": {"content": "<new>"}}}`, `gives the token "<new>" the ID 3`, ""},
		{configFile, `{"cls_token": "<mask>"}`, `cls_token is "<mask>", but`, ""},
		{addedFile, `{"<new>": 99999}`, "added_tokens.json gives the token", ""},
		{configFile, `{"shout": true, "image_token": "<mask>"}`, "", "unknown settings in tokenizer_config.json: shout\n"},
		{specialFile, `{"pad_token": "<none>"}`, "", "not in the vocabulary: <none>\n"},
		{specialFile, `{"padding_word": "a"}`, "", "special_tokens_map.json: padding_word\n"},
		{"tokenizer.json", `{"decoder": {"type": "Fuse", "glue": 1}, "model": {"merges": [], "vocab": {"a": 0}}}`, "", "tokenizer.json: decoder.glue\n"},
	} {
		_, warning, err := readBeside(t, "uncased", map[string]json.RawMessage{c.file: []byte(c.text)})
		if c.refusal != "" {
			refused(t, err, c.refusal)
		} else if err != nil || !strings.HasSuffix(warning, c.warning) {
			t.Errorf("%s: error %v, warning %q, want %q", c.text, err, warning, c.warning)
		}
	}
}

package tokens

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// wordList is the tokenizer.json for a folder in which an older BERT keeps vocab.txt, a token a line, and
// tokenizer_config.json. It is nil unless these are those of BERT's own tokenizer, without added tokens.
func wordList(folder string) []byte {
	read := func(name string) ([]byte, bool) {
		content, err := os.ReadFile(filepath.Join(folder, name))
		return bom.Decode(content), err == nil
	}
	config := struct {
		Class   string   `json:"tokenizer_class"`
		Lower   bool     `json:"do_lower_case"`
		Basic   bool     `json:"do_basic_tokenize"`
		Chinese bool     `json:"tokenize_chinese_chars"`
		Accents *bool    `json:"strip_accents"`
		Whole   []string `json:"never_split"`
	}{Class: "BertTokenizer", Lower: true, Basic: true, Chinese: true} // transformers' defaults
	words, listed := read("vocab.txt")
	settings, _ := read("tokenizer_config.json")
	if _, added := read("added_tokens.json"); !listed || added || json.Unmarshal(settings, &config) != nil || !config.Basic || len(config.Whole) > 0 ||
		!slices.Contains([]string{"BertTokenizer", "DistilBertTokenizer"}, strings.TrimSuffix(config.Class, "Fast")) {
		return nil
	}
	type object = map[string]any
	ids := map[string]int{}
	for id, word := range strings.Split(strings.TrimSuffix(string(words), "\n"), "\n") {
		ids[strings.TrimSuffix(word, "\r")] = id
	}
	var special []object
	for _, token := range []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"} {
		id, ok := ids[token]
		if !ok {
			return nil
		}
		special = append(special, object{"id": id, "content": token, "special": true, "normalized": false})
	}
	file, _ := json.Marshal(object{ // of plain values
		"added_tokens":   special,
		"normalizer":     object{"type": "BertNormalizer", "clean_text": true, "handle_chinese_chars": config.Chinese, "strip_accents": config.Accents, "lowercase": config.Lower},
		"pre_tokenizer":  object{"type": "BertPreTokenizer"},
		"model":          object{"type": "WordPiece", "vocab": ids},
		"post_processor": object{"type": "BertProcessing", "cls": []any{"[CLS]", ids["[CLS]"]}, "sep": []any{"[SEP]", ids["[SEP]"]}},
		"decoder":        object{"type": "WordPiece", "prefix": "##", "cleanup": true},
	})
	return file
}

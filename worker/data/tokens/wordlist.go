package tokens

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// wordList returns the tokenizer.json for an older BERT's vocab.txt, which has a token per line. It returns
// nil unless that file exists and tokenizer_config.json describes BERT's own tokenizer.
func (c *config) wordList(path string) []byte {
	words, err := os.ReadFile(path)
	if err != nil || !c.found || !or(c.Basic, true) || len(c.Whole) > 0 || c.Class != "" && !c.namesBERT() {
		return nil
	}
	words = bom.Decode(words)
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
	file, _ := json.Marshal(object{ // plain values can't fail
		"added_tokens":   special,
		"normalizer":     c.bertNormalizer(),
		"pre_tokenizer":  object{"type": "BertPreTokenizer"},
		"model":          object{"type": "WordPiece", "vocab": ids},
		"post_processor": object{"type": "BertProcessing", "cls": []any{"[CLS]", ids["[CLS]"]}, "sep": []any{"[SEP]", ids["[SEP]"]}},
		"decoder":        object{"type": "WordPiece", "prefix": "##", "cleanup": true},
	})
	return file
}

// namesBERT reports whether the settings name BERT's own tokenizer class.
func (c *config) namesBERT() bool {
	return c.class() == "BertTokenizer" || c.class() == "DistilBertTokenizer"
}

// bertNormalizer returns the tokenizer.json normalizer that transformers' BertTokenizer builds from the settings,
// with its defaults.
func (c *config) bertNormalizer() object {
	return object{
		"type": "BertNormalizer", "clean_text": true, "handle_chinese_chars": or(c.Chinese, true),
		"strip_accents": c.Accents, "lowercase": or(c.Lower, true),
	}
}

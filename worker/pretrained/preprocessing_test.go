package pretrained

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// withTokenizer returns a copy of a tiny model, whose config.json has the pad token 0, with a tokenizer in which
// that is <s>.
func withTokenizer(t *testing.T, name, config string) string {
	dir := edited(t, tiny(name), configFile)
	for file, text := range map[string]string{
		"tokenizer_config.json": config, "tokenizer.json": `{
		"pre_tokenizer": {"type": "BertPreTokenizer"},
		"post_processor": {"type": "BertProcessing", "cls": ["<s>", 0], "sep": ["</s>", 2]},
		"model": {"type": "WordPiece", "unk_token": "<unk>", "vocab": {"<s>": 0, "<pad>": 1, "</s>": 2, "<unk>": 3, "calm": 4, "sea": 5}}}`,
	} {
		fine(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	return dir
}

// answerTo returns a model's outputs for a text in a row of some length.
func answerTo(t *testing.T, dir, text string, length int) []float32 {
	t.Helper()
	f := opened(t, dir)
	f.Length = length
	tokenizer, err := f.Tokenizer()
	fine(t, err)
	row, err := tokenizer.Padded([]string{text}, length, f.Family().Pad)
	fine(t, err)
	m := built(t, f.Frozen())
	fine(t, m.Compile(1))
	fine(t, row.Read(0, kernels.As[float32](m.Inputs()[0].Data)))
	out, err := m.Forward()
	fine(t, err)
	return kernels.As[float32](out.Data)
}

func TestNoTokenOfATextIsMaskedAsPadding(t *testing.T) {
	const text, tokens = "calm sea what sea", 6
	for _, name := range []string{"bert-classifier", "distilbert-classifier"} {
		unmasked := edited(t, withTokenizer(t, name, `{}`), configFile, `"pad_token_id": 0`, `"pad_token_id": 9`)
		want := answerTo(t, unmasked, text, tokens)
		configs := []string{`{}`}
		for _, pad := range []string{"<pad>", "<s>", "</s>", "<unk>", "sea"} {
			configs = append(configs, fmt.Sprintf(`{"pad_token": %q}`, pad))
		}
		for _, config := range configs {
			for _, length := range []int{tokens, tokens + 3} {
				sameAnswers(t, fmt.Sprint(name, config, length), answerTo(t, withTokenizer(t, name, config), text, length), want)
			}
		}
	}
}

func TestTheTokenizersPadTokenIsSaved(t *testing.T) {
	for _, name := range []string{"bert-classifier", "llama-classifier"} {
		base, dir := withTokenizer(t, name, `{"pad_token": "<pad>"}`), t.TempDir()
		sameAnswers(t, name, answerTo(t, base, "calm sea", 8), answerTo(t, base, "calm sea", 4))
		f := opened(t, base)
		trained(t, built(t, f.Net()), func(s *worker.Session) error { return f.Save(s, dir) })
		var saved struct {
			Pad int `json:"pad_token_id"`
		}
		fine(t, readJSON(dir, configFile, &saved))
		p, err := f.Preprocessing()
		fine(t, err)
		if saved.Pad != 1 || p.Tokenizer.Pad != 1 {
			t.Errorf("%s: the pad token is %d in config.json and %d in a bundle, want 1", name, saved.Pad, p.Tokenizer.Pad)
		}
	}
}

func TestThePadTokenOfTokenizerJSONCountsWithoutAnother(t *testing.T) {
	for config, want := range map[string]int{`{}`: 1, `{"pad_token": "</s>"}`: 2} {
		dir := edited(t, withTokenizer(t, "bert", config), "tokenizer.json", `"model":`, `"padding": {"pad_id": 1, "pad_token": "<pad>"}, "model":`)
		if got := opened(t, dir).Family().Pad; got != want {
			t.Errorf("with the settings %s the pad token is %d, want %d", config, got, want)
		}
	}
}

package pretrained

import (
	"encoding/json"
	"path/filepath"
)

// companions lists the files that are saved along with a model's weights, in the order in which they are copied.
// Once an adapter directory has tokenizer_config.json, it hides some of the base model's tokenizer files (see
// adapter.overrides). That file therefore comes after them, so that they are all copied when adapters are saved
// into their own directory.
var companions = []string{
	"tokenizer.json", "vocab.txt", "special_tokens_map.json", "added_tokens.json", "chat_template.jinja",
	"tokenizer_config.json", "generation_config.json", "preprocessor_config.json",
}

// Dir returns the directory that holds the model's tokenizer. For adapters, that is their own directory if it has a
// tokenizer, and otherwise the base model's. Use Path for files that may be in either.
func (f *File) Dir() string { return filepath.Dir(f.Path("tokenizer.json")) }

// Path returns the location of one of the model's files, such as "generation_config.json". The file need not exist.
// Files in an adapter directory override those of the base model, except for config.json.
func (f *File) Path(name string) string {
	if f.adapter != nil && name != configFile && f.adapter.overrides(name) {
		return filepath.Join(f.adapter.dir, name)
	}
	return filepath.Join(f.dir, name)
}

// overrides reports whether the adapter directory has the named file, or has the same settings in another form. In
// the second case the base model's file must not be read either, because it would take precedence.
func (a *adapter) overrides(name string) bool {
	if exists(a.dir, name) {
		return true
	}
	switch name {
	case "tokenizer.json":
		return exists(a.dir, "vocab.txt") && exists(a.dir, "tokenizer_config.json")
	case "special_tokens_map.json", "added_tokens.json":
		return exists(a.dir, "tokenizer_config.json")
	case "chat_template.jinja":
		var config struct {
			Template *json.RawMessage `json:"chat_template"`
		}
		return readJSON(a.dir, "tokenizer_config.json", &config) == nil && config.Template != nil
	}
	return false
}

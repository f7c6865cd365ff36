package pretrained

import (
	"encoding/json"
	"path/filepath"
)

// companions are the files that travel with a model's weights. tokenizer_config.json follows those that
// it overrides, so that saving adapters into their own folder copies all of them.
var companions = []string{
	"tokenizer.json", "vocab.txt", "special_tokens_map.json", "added_tokens.json", "chat_template.jinja",
	"tokenizer_config.json", "generation_config.json", "preprocessor_config.json",
}

// Dir is the folder with the model's tokenizer: that of adapters if it has a tokenizer, else their
// base's. Path finds files that may be in either.
func (f *File) Dir() string { return filepath.Dir(f.Path("tokenizer.json")) }

// Path returns where a file of the model is, or would be, such as "generation_config.json". A folder of
// adapters overrides its base file by file. config.json is always the base's.
func (f *File) Path(name string) string {
	if f.adapter != nil && name != configFile && f.adapter.overrides(name) {
		return filepath.Join(f.adapter.dir, name)
	}
	return filepath.Join(f.dir, name)
}

// overrides reports whether the adapters' folder has a file, or has the same settings in another
// form. In that case the base's file must not be read either, because it would take precedence.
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

// Package chat turns a conversation into the prompt that a model was trained on, by the model's own
// chat template.
//
// A template is a program in Jinja, and comes with a model from a stranger. It can't read files,
// the environment or the network. Only a process of its own bounds its time and memory: see
// [Template.Command].
package chat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Message is one turn of a conversation.
type Message struct {
	Role    string // system, user or assistant
	Content string
	Name    string // of who speaks; most templates leave it out
}

// ErrNone is returned for a model without a chat template.
var ErrNone = errors.New("the model has no chat template")

// Rejection is a template's own objection to a conversation, such as roles that don't alternate.
type Rejection struct{ Reason string }

// Error has the reason.
func (r *Rejection) Error() string { return "the chat template rejects the messages: " + r.Reason }

// Template is the chat template of a model. Any number of goroutines may apply it.
type Template struct {
	// Command is a program, with its arguments, that calls [Confined] and exits. Apply runs it for
	// each conversation. Without one the template runs in this process, and must be trusted.
	Command []string

	source string
	tokens map[string]string // bos_token and its like
	turns  chan struct{}     // one for each process that runs
}

const (
	mostSource   = 1 << 20  // bytes of a template
	mostSettings = 64 << 20 // bytes of a tokenizer's settings, which list its added tokens
	processes    = 4        // of a template, at once
)

// Read finds the template in a model's folder: chat_template.jinja, or else the chat_template of
// tokenizer_config.json. Of several, it takes the one named default.
func Read(dir string) (*Template, error) {
	return ReadFiles(func(name string) string { return filepath.Join(dir, name) })
}

// ReadFiles is Read for files that may be in several folders, as those of adapters and their base are.
// find returns where the file of a name is, or would be: pass the Path method of a pretrained.File.
func ReadFiles(find func(name string) string) (*Template, error) {
	t := &Template{tokens: make(map[string]string), turns: make(chan struct{}, processes)}
	source, err := readFile(find("chat_template.jinja"), mostSource)
	if err != nil {
		return nil, err
	}
	t.source = string(source)
	for _, name := range []string{"special_tokens_map.json", "tokenizer_config.json"} {
		path := find(name)
		text, err := readFile(path, mostSettings)
		if err != nil {
			return nil, err
		}
		if text == nil {
			continue
		}
		if err := t.settings(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	if t.source == "" {
		return nil, ErrNone
	}
	if len(t.source) > mostSource {
		return nil, fmt.Errorf("the chat template in %s has more than %d bytes", find("tokenizer_config.json"), mostSource)
	}
	return t, nil
}

// readFile returns nil for a file that doesn't exist.
func readFile(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, most+1))
	if err == nil && int64(len(text)) > most {
		err = fmt.Errorf("%s has more than %d bytes", path, most)
	}
	return text, err
}

// settings takes the special tokens from one of a tokenizer's files, and the template if t has none.
func (t *Template) settings(text []byte) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return fmt.Errorf("want an object in JSON: %w", err)
	}
	for name, value := range all {
		var token struct{ Content string } // a token is a string, or an object around one
		if strings.HasSuffix(name, "_token") && (json.Unmarshal(value, &token.Content) == nil || json.Unmarshal(value, &token) == nil) && token.Content != "" {
			t.tokens[name] = token.Content
		}
	}
	value := all["chat_template"]
	if t.source != "" || value == nil || json.Unmarshal(value, &t.source) == nil {
		return nil
	}
	var several []struct{ Name, Template string }
	if json.Unmarshal(value, &several) != nil {
		return errors.New("chat_template: want a string, or a list of objects with name and template")
	}
	var names []string
	for _, one := range several {
		if one.Name == "default" {
			t.source = one.Template
			return nil
		}
		names = append(names, one.Name)
	}
	return fmt.Errorf("chat_template: none of %q is named default: save the one to use as chat_template.jinja", names)
}

// Apply returns the prompt after which the model writes the assistant's next turn. The prompt has
// its special tokens, so a tokenizer must add none. The error is a [*Rejection] if the messages are
// at fault.
func (t *Template) Apply(ctx context.Context, messages []Message) (string, error) {
	if len(messages) == 0 {
		return "", &Rejection{"there are none"}
	}
	job := task{Source: t.source, Tokens: t.tokens, Messages: messages}
	if t.Command == nil {
		return job.render().result()
	}
	select {
	case t.turns <- struct{}{}:
		defer func() { <-t.turns }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	return job.confine(ctx, t.Command)
}

// Package chat applies a model's chat template, which turns a conversation into a prompt in the format that the
// model was trained on.
//
// A template is an untrusted Jinja program that is distributed with the model. It cannot access files, the
// environment or the network. Its CPU time and memory are limited only if it runs in a separate process; see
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
	Name    string // the speaker's name; most templates ignore it
}

// ErrNone is returned for a model without a chat template.
var ErrNone = errors.New("the model has no chat template")

// A Rejection is an error that the template itself raises about a conversation, such as roles that don't alternate.
type Rejection struct{ Reason string }

// Error returns a message that includes the reason.
func (r *Rejection) Error() string { return "the chat template rejected the messages: " + r.Reason }

// A Template is a model's chat template. It is safe for concurrent use.
type Template struct {
	// Command is the program and arguments of a subprocess that calls [Confined] and exits. Apply runs it for each
	// conversation. If Command is nil, the template runs in this process and must be trusted.
	Command []string

	source string
	tokens map[string]string // special tokens, such as bos_token
	turns  chan struct{}     // semaphore that limits the subprocesses
}

const (
	maxSource   = 1 << 20  // size limit of a template, in bytes
	maxSettings = 64 << 20 // size limit of a tokenizer config, which lists all added tokens
	processes   = 4        // concurrent subprocesses per template
)

// Read loads the template from a model directory. It uses chat_template.jinja if that exists, and otherwise the
// chat_template field of tokenizer_config.json. If there are several templates, it uses the one named "default".
func Read(dir string) (*Template, error) {
	return ReadFiles(func(name string) string { return filepath.Join(dir, name) })
}

// ReadFiles is like Read, for files that may be spread over several directories, such as an adapter's and its base
// model's. find returns the path for a file name, whether or not the file exists. Pass the Path method of a
// pretrained.File.
func ReadFiles(find func(name string) string) (*Template, error) {
	t := &Template{tokens: make(map[string]string), turns: make(chan struct{}, processes)}
	source, err := readFile(find("chat_template.jinja"), maxSource)
	if err != nil {
		return nil, err
	}
	t.source = string(source)
	for _, name := range []string{"special_tokens_map.json", "tokenizer_config.json"} {
		path := find(name)
		text, err := readFile(path, maxSettings)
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
	if len(t.source) > maxSource {
		return nil, fmt.Errorf("the chat template in %s has more than %d bytes", find("tokenizer_config.json"), maxSource)
	}
	return t, nil
}

// readFile reads a file of up to most bytes. It returns nil if the file doesn't exist.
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

// settings reads the special tokens from a tokenizer config file, and also the template if t has none yet.
func (t *Template) settings(text []byte) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return fmt.Errorf("want a JSON object: %w", err)
	}
	for name, value := range all {
		var token struct{ Content string } // a token is a string, or an object with a content field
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

// Apply returns the prompt from which the model generates the assistant's next turn. The prompt already contains
// its special tokens, so the tokenizer must not add any. If the messages are invalid, the error is a [*Rejection].
func (t *Template) Apply(ctx context.Context, messages []Message) (string, error) {
	if len(messages) == 0 {
		return "", &Rejection{"the list is empty"}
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

package chat

import (
	"errors"
	"fmt"

	"github.com/ardanlabs/jinja"
)

// A task holds everything needed to render one prompt: a chat template's source, the special tokens and the
// messages.
type task struct {
	Source   string
	Tokens   map[string]string
	Messages []Message
}

// An outcome is the result of rendering a chat template: a prompt or a failure message.
type outcome struct {
	Prompt   string
	Failure  string
	Rejected bool // the template itself rejected the messages
}

func (o outcome) result() (string, error) {
	switch {
	case o.Rejected:
		return "", &Rejection{o.Failure}
	case o.Failure != "":
		return "", errors.New("the model's chat template failed: " + o.Failure)
	}
	return o.Prompt, nil
}

// size estimates the length of the rendered prompt in bytes: the length of the messages, plus an allowance for the
// text that a template adds around each.
func (t task) size() (n int) {
	const around = 256
	for _, m := range t.Messages {
		n += len(m.Role) + len(m.Content) + len(m.Name) + around
	}
	return n
}

// render runs the template with the same variables as Hugging Face transformers.
func (t task) render() (o outcome) {
	defer func() {
		if p := recover(); p != nil { // the Jinja library panics on some invalid operands
			o = outcome{Failure: fmt.Sprint(p)}
		}
	}()
	source, texts := liftTexts(t.Source)
	template, err := jinja.Compile(source)
	if err != nil {
		return outcome{Failure: err.Error()}
	}
	var rejection *Rejection
	variables := map[string]jinja.Value{
		textsName: jinja.NewList(texts), "messages": conversation(t.Messages),
		"add_generation_prompt": jinja.NewBool(true), "tools": jinja.None(), "documents": jinja.None(),
		"dict": jinja.NewCallable("dict", newDict), "namespace": jinja.NewCallable("namespace", newDict),
		"raise_exception": jinja.NewCallable("raise_exception", func(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
			rejection = &Rejection{"no reason given"}
			if len(args) > 0 && args[0].IsString() {
				rejection.Reason = fmt.Sprintf("%.500q", args[0].AsString())
			}
			return jinja.Undefined(), rejection
		}),
	}
	for name, token := range t.Tokens {
		variables[name] = jinja.NewString(token)
	}
	prompt, err := template.RenderValues(variables)
	switch most := maxSource + 2*t.size(); {
	case rejection != nil:
		return outcome{Failure: rejection.Reason, Rejected: true}
	case err != nil:
		return outcome{Failure: fmt.Sprintf("%.500q", err.Error())}
	case len(prompt) > most:
		return outcome{Failure: fmt.Sprintf("its output exceeds %d bytes", most)}
	}
	return outcome{Prompt: prompt}
}

func conversation(messages []Message) jinja.Value {
	list := make([]jinja.Value, len(messages))
	for i, m := range messages {
		list[i] = jinja.NewDict()
		d := list[i].AsDict()
		d.Set("role", jinja.NewString(m.Role))
		d.Set("content", jinja.NewString(m.Content))
		if m.Name != "" {
			d.Set("name", jinja.NewString(m.Name))
		}
	}
	return jinja.NewList(list)
}

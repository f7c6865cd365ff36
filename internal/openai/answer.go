package openai

import (
	"encoding/json"
	"errors"
	"net/http"
)

// Answer writes the bodies and events of the answer to one request.
type Answer struct {
	ID      string // without the prefix that tells the route
	Model   string
	Created int64 // seconds since 1970
	Chat    bool
}

// Choice is one text that was written.
type Choice struct {
	Text   string
	Reason string // why it ends: stop or length
}

// Usage counts the tokens of a request.
type Usage struct{ Prompt, Completion int }

// Done is the last event of a stream that has not failed.
const Done = "[DONE]"

type fields = map[string]any

// Whole is the answer that is not streamed.
func (a Answer) Whole(choices []Choice, u Usage) []byte {
	list := make([]fields, len(choices))
	for i, c := range choices {
		list[i] = a.choice(i, c, "message", fields{"role": "assistant", "content": c.Text, "refusal": nil})
	}
	return a.body("chat.completion", list, &u)
}

// Piece is the event for more text of choice i. With a reason it is the choice's last.
func (a Answer) Piece(i int, c Choice, first bool) []byte {
	delta := fields{}
	if first {
		delta["role"] = "assistant"
	}
	if first || c.Text != "" {
		delta["content"] = c.Text
	}
	return a.body(chunk, []fields{a.choice(i, c, "delta", delta)}, nil)
}

// Total is the event after all choices, for a client that has asked for the usage.
func (a Answer) Total(u Usage) []byte { return a.body(chunk, []fields{}, &u) }

const chunk = "chat.completion.chunk"

// choice has a completion's text, or a chat's message under key.
func (a Answer) choice(i int, c Choice, key string, message fields) fields {
	f := fields{"index": i, "finish_reason": orNull(c.Reason), "logprobs": nil}
	if a.Chat {
		f[key] = message
	} else {
		f["text"] = c.Text
	}
	return f
}

// body is of a kind in a chat; completions have only one.
func (a Answer) body(kind string, choices []fields, u *Usage) []byte {
	f := fields{"id": "cmpl-" + a.ID, "object": "text_completion", "created": a.Created, "model": a.Model, "choices": choices}
	if a.Chat {
		f["id"], f["object"] = "chatcmpl-"+a.ID, kind
	}
	if u != nil {
		f["usage"] = fields{"prompt_tokens": u.Prompt, "completion_tokens": u.Completion, "total_tokens": u.Prompt + u.Completion}
	}
	return marshal(f)
}

// Model describes a model, as an entry of the list of models.
func Model(name string, created int64) map[string]any {
	return fields{"id": name, "object": "model", "created": created, "owned_by": "gorun"}
}

// Error is what is wrong with a request.
type Error struct {
	Message string
	Param   string // the field at fault, if any
	Code    string // for programs, if the protocol has one
}

// Error is the message.
func (e *Error) Error() string { return e.Message }

// Failure is the body of an answer with an HTTP status of 400 or above, and the event that ends a
// stream that has failed.
func Failure(status int, err error) []byte {
	e := new(Error)
	errors.As(err, &e)
	kind, code := "invalid_request_error", e.Code
	switch {
	case status >= http.StatusInternalServerError:
		kind = "server_error"
	case status == http.StatusUnauthorized:
		code = "invalid_api_key"
	case status == http.StatusTooManyRequests:
		code = "rate_limit_exceeded"
	case status == http.StatusNotFound:
		code = "model_not_found"
	}
	return marshal(fields{"error": fields{"message": err.Error(), "type": kind, "param": orNull(e.Param), "code": orNull(code)}})
}

func orNull(s string) any {
	if s == "" {
		return nil
	}
	return s
}

func marshal(f fields) []byte {
	out, _ := json.Marshal(f) // strings and whole numbers can't fail
	return out
}

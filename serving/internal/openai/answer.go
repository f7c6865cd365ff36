package openai

import (
	"encoding/json"
	"errors"
	"net/http"
)

// An Answer encodes the response body, or the stream events, for one request.
type Answer struct {
	ID      string // without the route-specific prefix
	Model   string
	Created int64 // Unix time in seconds
	Chat    bool
}

// A Choice is one generated text.
type Choice struct {
	Text   string
	Reason string // finish reason: stop or length
}

// Usage counts the tokens of a request.
type Usage struct {
	Prompt, Completion int
	Cached             int // the part of Prompt that came from the prompt cache
}

// Done is the last event of a successful stream.
const Done = "[DONE]"

type fields = map[string]any

// Whole returns the body of a non-streamed response.
func (a Answer) Whole(choices []Choice, u Usage) []byte {
	list := make([]fields, len(choices))
	for i, c := range choices {
		list[i] = a.choice(i, c, "message", fields{"role": "assistant", "content": c.Text, "refusal": nil})
	}
	return a.body("chat.completion", list, &u)
}

// Piece returns the server-sent event that adds c.Text to choice i of a streamed response. first marks the choice's
// first event. If c has a Reason, this is the choice's last event.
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

// Total returns the event that reports the token usage at the end of a streamed response, for clients that
// requested it.
func (a Answer) Total(u Usage) []byte { return a.body(chunk, []fields{}, &u) }

const chunk = "chat.completion.chunk"

// choice returns entry i of a response's "choices" list. For a completion, the entry holds c.Text. For a chat, it
// holds the given message in the field that key names.
func (a Answer) choice(i int, c Choice, key string, message fields) fields {
	f := fields{"index": i, "finish_reason": orNull(c.Reason), "logprobs": nil}
	if a.Chat {
		f[key] = message
	} else {
		f["text"] = c.Text
	}
	return f
}

// body encodes a response object. kind is the object type for chats; completions have only one type.
func (a Answer) body(kind string, choices []fields, u *Usage) []byte {
	f := fields{"id": "cmpl-" + a.ID, "object": "text_completion", "created": a.Created, "model": a.Model, "choices": choices}
	if a.Chat {
		f["id"], f["object"] = "chatcmpl-"+a.ID, kind
	}
	if u != nil {
		f["usage"] = fields{
			"prompt_tokens": u.Prompt, "completion_tokens": u.Completion, "total_tokens": u.Prompt + u.Completion,
			"prompt_tokens_details": fields{"cached_tokens": u.Cached},
		}
	}
	return marshal(f)
}

// Model returns a model's entry in the response of GET /v1/models.
func Model(name string, created int64) map[string]any {
	return fields{"id": name, "object": "model", "created": created, "owned_by": "gorun"}
}

// An Error reports an invalid request.
type Error struct {
	Message string
	Param   string // the field at fault, if any
	Code    string // machine-readable code, if the protocol defines one
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Failure returns the body of an error response with an HTTP status of 400 or above. It also serves as the last
// event of a failed stream.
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
	out, _ := json.Marshal(f) // marshaling strings and integers cannot fail
	return out
}

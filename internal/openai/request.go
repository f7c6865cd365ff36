// Package openai reads and writes what OpenAI's clients send and expect on the routes for
// completions and chats.
package openai

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/serving/chat"
)

// Request is what a client asks for. Settings that it leaves out are nil, and the model decides them.
type Request struct {
	Model       string
	Prompts     []Prompt       // of a completion
	Messages    []chat.Message // of a chat
	N           int            // choices for each prompt
	MaxTokens   int            // 0 if left out
	Temperature *float64
	TopP        *float64
	MinP        *float64
	Penalty     *float64 // for repetition
	TopK        *int     // 0 for all
	Stop        []string
	Seed        *int64 // nil for any
	Stream      bool
	Usage       bool // a stream ends with the numbers of tokens
}

// Prompt is a text, or its tokens.
type Prompt struct {
	Text   string
	Tokens []int
}

const (
	mostChoices = 128 // of a request: prompts times n
	mostStops   = 16
	mostStop    = 1024 // bytes
)

// ParseCompletion reads a request to /v1/completions. Its error is an [*Error].
func ParseCompletion(body []byte) (Request, error) {
	var r Request
	o := read("", body)
	r.Prompts = prompts(o)
	r.settings(o, len(r.Prompts))
	return r, o.end(idleSettings)
}

// ParseChat reads a request to /v1/chat/completions. Its error is an [*Error].
func ParseChat(body []byte) (Request, error) {
	var r Request
	o := read("", body)
	r.Messages = messages(o)
	r.settings(o, 1)
	return r, o.end(idleSettings)
}

// idleSettings are parameters that gorun doesn't support, with the values at which they do nothing.
// Those without values never change an answer.
var idleSettings = idle{
	"frequency_penalty": {"0"}, "presence_penalty": {"0"},
	"logit_bias": {"{}"}, "logprobs": {"false"}, "top_logprobs": {"0"},
	"best_of": {"1"}, "echo": {"false"}, "suffix": {`""`},
	"tools": {"[]"}, "tool_choice": {`"none"`, `"auto"`}, "functions": {"[]"}, "function_call": {`"none"`, `"auto"`},
	"response_format": {`{"type":"text"}`}, "modalities": {`["text"]`},

	"user": nil, "safety_identifier": nil, "metadata": nil, "store": nil, "service_tier": nil,
	"prompt_cache_key": nil, "prompt_cache_retention": nil, "prompt_cache_options": nil, "prompt_cache_breakpoint": nil,
	"parallel_tool_calls": nil,
}

// settings reads what both routes have.
func (r *Request) settings(o *object, prompts int) {
	r.N = 1
	o.take("model", &r.Model, "a name")
	for _, name := range []string{"max_tokens", "max_completion_tokens"} { // the newer name wins
		o.takeIf(name, &r.MaxTokens, "a whole number above 0", func() bool { return r.MaxTokens > 0 })
	}
	o.takeIf("n", &r.N, fmt.Sprintf("a whole number from 1 to %d", mostChoices), func() bool { return r.N > 0 && r.N <= mostChoices })
	if prompts*r.N > mostChoices {
		o.refuse("n", "%d prompts times %d are more than the %d choices of a request: send several", prompts, r.N, mostChoices)
	}
	o.takeIf("temperature", &r.Temperature, "a number from 0 to 2", func() bool { return *r.Temperature >= 0 && *r.Temperature <= 2 })
	o.takeIf("top_p", &r.TopP, "a number from 0 to 1", func() bool { return *r.TopP >= 0 && *r.TopP <= 1 })
	o.takeIf("top_k", &r.TopK, "a whole number, or 0 for all", func() bool { return *r.TopK >= -1 })
	o.takeIf("min_p", &r.MinP, "a number from 0 to 1", func() bool { return *r.MinP >= 0 && *r.MinP <= 1 })
	o.takeIf("repetition_penalty", &r.Penalty, "a number above 0", func() bool { return *r.Penalty > 0 })
	if r.TopK != nil {
		*r.TopK = max(*r.TopK, 0) // vLLM's clients send -1 for all
	}
	if r.TopP != nil && *r.TopP == 0 { // only the likeliest token is left
		r.TopP, r.TopK = new(1.0), new(1)
	}
	o.take("seed", &r.Seed, "a whole number")
	o.takeIf("stop", (*oneOrMore)(&r.Stop), fmt.Sprintf("a text or up to %d, each of 1 to %d bytes", mostStops, mostStop), func() bool {
		for _, stop := range r.Stop {
			if stop == "" || len(stop) > mostStop {
				return false
			}
		}
		return len(r.Stop) <= mostStops
	})
	o.take("stream", &r.Stream, "true or false")
	var raw json.RawMessage
	if o.take("stream_options", &raw, "an object") {
		options := read("stream_options", raw)
		options.take("include_usage", &r.Usage, "true or false")
		o.err = cmp.Or(o.err, options.end(idle{"include_obfuscation": nil}))
	}
}

// oneOrMore is a string, or a list of them.
type oneOrMore []string

// UnmarshalJSON takes either.
func (l *oneOrMore) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		*l = make([]string, 1)
		return json.Unmarshal(text, &(*l)[0])
	}
	return json.Unmarshal(text, (*[]string)(l))
}

// prompts reads a text, a list of tokens, or a list of either.
func prompts(o *object) []Prompt {
	const want = "want a text, a list of tokens, or a list of either"
	var raw json.RawMessage
	if !o.take("prompt", &raw, "") {
		o.refuse("prompt", "it is missing: "+want)
		return nil
	}
	if p, ok := prompt(raw); ok {
		return []Prompt{p}
	}
	var list []json.RawMessage
	if json.Unmarshal(raw, &list) != nil || len(list) == 0 {
		o.refuse("prompt", want)
		return nil
	}
	all := make([]Prompt, len(list))
	for i, raw := range list {
		var ok bool
		if all[i], ok = prompt(raw); !ok {
			o.refuse("prompt", want)
			return nil
		}
	}
	return all
}

func prompt(raw json.RawMessage) (p Prompt, ok bool) {
	if raw[0] == '"' {
		err := json.Unmarshal(raw, &p.Text)
		return p, err == nil
	}
	err := json.Unmarshal(raw, &p.Tokens)
	return p, err == nil && len(p.Tokens) > 0 && !bytes.Contains(raw, []byte("null")) // which would be token 0
}

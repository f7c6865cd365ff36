// Package openai parses requests and encodes responses for the OpenAI completions and chat completions APIs.
package openai

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/gorun-ml/gorun/serving/chat"
)

// A Request is a completion or chat request. Omitted settings are nil, and get the model's defaults.
type Request struct {
	Model       string
	Prompts     []Prompt       // for completions
	Messages    []chat.Message // for chats
	N           int            // choices per prompt
	MaxTokens   int            // 0 if omitted
	Temperature *float64
	TopP        *float64
	MinP        *float64
	Penalty     *float64 // repetition penalty
	TopK        *int     // 0 for all
	Stop        []string
	Seed        *int64 // nil for a random seed
	Stream      bool
	Usage       bool   // end the stream with a usage event
	CacheKey    string // prompt_cache_key as JSON text, or "" if omitted
}

// A Prompt is either text or token IDs.
type Prompt struct {
	Text   string
	Tokens []int
}

const (
	maxChoices = 128 // per request: prompts times n
	maxStops   = 16
	maxStop    = 1024 // bytes
)

// ParseCompletion reads a request to /v1/completions. Its error is an [*Error].
func ParseCompletion(body []byte) (Request, error) {
	var r Request
	o := read("", body)
	r.Prompts = prompts(o)
	r.settings(o, len(r.Prompts))
	return r, o.end(ignoredSettings)
}

// ParseChat reads a request to /v1/chat/completions. Its error is an [*Error].
func ParseChat(body []byte) (Request, error) {
	var r Request
	o := read("", body)
	r.Messages = messages(o)
	r.settings(o, 1)
	return r, o.end(ignoredSettings)
}

// ignoredSettings lists parameters that gorun doesn't support, with the values at which they have no effect. A
// parameter with a nil list never affects the response, so any value is accepted.
var ignoredSettings = ignorable{
	"frequency_penalty": {"0"}, "presence_penalty": {"0"},
	"logit_bias": {"{}"}, "logprobs": {"false"}, "top_logprobs": {"0"},
	"best_of": {"1"}, "echo": {"false"}, "suffix": {`""`},
	"tools": {"[]"}, "tool_choice": {`"none"`, `"auto"`}, "functions": {"[]"}, "function_call": {`"none"`, `"auto"`},
	"response_format": {`{"type":"text"}`}, "modalities": {`["text"]`},

	"user": nil, "safety_identifier": nil, "metadata": nil, "store": nil, "service_tier": nil,
	"prompt_cache_retention": nil, "prompt_cache_options": nil, "prompt_cache_breakpoint": nil,
	"parallel_tool_calls": nil,
}

// settings parses the parameters that completion and chat requests share, such as the model and the sampling
// settings.
func (r *Request) settings(o *object, prompts int) {
	r.N = 1
	o.take("model", &r.Model, "a name")
	for _, name := range []string{"max_tokens", "max_completion_tokens"} { // the newer name wins
		o.takeIf(name, &r.MaxTokens, "a positive integer", func() bool { return r.MaxTokens > 0 })
	}
	o.takeIf("n", &r.N, fmt.Sprintf("an integer from 1 to %d", maxChoices), func() bool { return r.N > 0 && r.N <= maxChoices })
	if prompts*r.N > maxChoices {
		o.refuse("n", "%d prompts times %d exceeds the limit of %d choices per request: send several requests", prompts, r.N, maxChoices)
	}
	o.takeIf("temperature", &r.Temperature, "a number from 0 to 2", func() bool { return *r.Temperature >= 0 && *r.Temperature <= 2 })
	o.takeIf("top_p", &r.TopP, "a number from 0 to 1", func() bool { return *r.TopP >= 0 && *r.TopP <= 1 })
	o.takeIf("top_k", &r.TopK, "an integer, or 0 for all", func() bool { return *r.TopK >= -1 })
	o.takeIf("min_p", &r.MinP, "a number from 0 to 1", func() bool { return *r.MinP >= 0 && *r.MinP <= 1 })
	o.takeIf("repetition_penalty", &r.Penalty, "a number above 0", func() bool { return *r.Penalty > 0 })
	if r.TopK != nil {
		*r.TopK = max(*r.TopK, 0) // vLLM's clients send -1 for all
	}
	if r.TopP != nil && *r.TopP == 0 { // leaves only the most likely token
		r.TopP, r.TopK = new(1.0), new(1)
	}
	o.take("seed", &r.Seed, "an integer")
	o.takeIf("stop", (*oneOrMore)(&r.Stop), fmt.Sprintf("a string or up to %d strings, each of 1 to %d bytes", maxStops, maxStop), func() bool {
		for _, stop := range r.Stop {
			if stop == "" || len(stop) > maxStop {
				return false
			}
		}
		return len(r.Stop) <= maxStops
	})
	o.take("stream", &r.Stream, "true or false")
	var key json.RawMessage
	o.take("prompt_cache_key", &key, "")
	r.CacheKey = string(key)
	var raw json.RawMessage
	if o.take("stream_options", &raw, "an object") {
		options := read("stream_options", raw)
		options.take("include_usage", &r.Usage, "true or false")
		o.err = cmp.Or(o.err, options.end(ignorable{"include_obfuscation": nil}))
	}
}

// oneOrMore is a list of strings that JSON may give as either an array or a single string.
type oneOrMore []string

// UnmarshalJSON decodes a single JSON string or an array of strings.
func (l *oneOrMore) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		*l = make([]string, 1)
		return json.Unmarshal(text, &(*l)[0])
	}
	return json.Unmarshal(text, (*[]string)(l))
}

// prompts parses the "prompt" field of a completion request, which is a string, a list of token IDs, or a list of
// either.
func prompts(o *object) []Prompt {
	const want = "want a string, a list of tokens, or a list of either"
	var raw json.RawMessage
	if !o.take("prompt", &raw, "") {
		o.refuse("prompt", "is missing: "+want)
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
	return p, err == nil && len(p.Tokens) > 0 && !bytes.Contains(raw, []byte("null")) // null would decode as token 0
}

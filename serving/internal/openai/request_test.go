package openai

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/chat"
)

func parse(body string) (Request, error) {
	if strings.Contains(body, `"messages"`) {
		return ParseChat([]byte(body))
	}
	return ParseCompletion([]byte(body))
}

func TestRequests(t *testing.T) {
	for body, want := range map[string]Request{
		`{"prompt":"a"}`: {Prompts: []Prompt{{Text: "a"}}, N: 1},
		`{"prompt": [1, 2], "top_p":0, "stop":"x", "seed":null, "echo":false, "presence_penalty":0.0, "logit_bias":{ }, "user":"u", "prompt_cache_options":{"mode":"explicit"}}`: {
			Prompts: []Prompt{{Tokens: []int{1, 2}}}, N: 1, TopP: new(1.0), TopK: new(1), Stop: []string{"x"},
		},
		`{"model":"m","prompt":["a",[3]],"n":2,"max_tokens":5,"temperature":0,"top_p":0.5,"top_k":-1,"seed":-7,"stop":["x","y"],"stream":true,"stream_options":{"include_usage":true}}`: {
			Model: "m", Prompts: []Prompt{{Text: "a"}, {Tokens: []int{3}}}, N: 2, MaxTokens: 5, Temperature: new(0.0), TopP: new(0.5), TopK: new(0), Seed: new(int64(-7)), Stop: []string{"x", "y"}, Stream: true, Usage: true,
		},
		`{"messages":[{"role":"developer","content":[{"type":"text","text":"a","prompt_cache_breakpoint":{"mode":"explicit"}},{"type":"text","text":"b"}]},{"role":"assistant","name":"n","content":"","tool_calls":null,"annotations":[]}],"max_tokens":3,"max_completion_tokens":4}`: {
			Messages: []chat.Message{{Role: "system", Content: "a\nb"}, {Role: "assistant", Name: "n"}}, N: 1, MaxTokens: 4,
		},
	} {
		if got, err := parse(body); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v\n got %+v\nwant %+v", body, err, got, want)
		}
	}
}

var refusals = map[string]string{ // the parameter that is named
	`{`: "", `[]`: "", `null`: "prompt", `{}`: "prompt",
	`{"prompt":[]}`:                           "prompt",
	`{"prompt":[[]]}`:                         "prompt",
	`{"prompt":[1,null]}`:                     "prompt",
	`{"prompt":[1.5]}`:                        "prompt",
	`{"prompt":"a","max_tokens":0}`:           "max_tokens",
	`{"prompt":"a","temperature":"hot"}`:      "temperature",
	`{"prompt":"a","top_p":1.1}`:              "top_p",
	`{"prompt":"a","stop":[""]}`:              "stop",
	`{"prompt":["a","b"],"n":65}`:             "n",
	`{"prompt":"a","logprobs":0}`:             "logprobs",
	`{"prompt":"a","frequency_penalty":0.5}`:  "frequency_penalty",
	`{"prompt":"a","temprature":0}`:           "temprature",
	`{"prompt":"a","stream_options":{"x":1}}`: "stream_options.x",
	`{"messages":[]}`:                         "messages",
	`{"messages":["a"]}`:                      "messages[0]",
	`{"messages":[{"role":"user"}]}`:          "messages[0].content",

	`{"messages":[{"role":"tool","content":"a"}]}`:                                    "messages[0].role",
	`{"messages":[{"role":"assistant","tool_calls":[{}]}]}`:                           "messages[0].tool_calls",
	`{"messages":[{"role":"user","content":[{"type":"image_url","image_url":{}}]}]}`:  "messages[0].content[0].type",
	`{"messages":[{"role":"user","content":"a"}],"tools":[{}]}`:                       "tools",
	`{"messages":[{"role":"user","content":"a"}],"response_format":{"type":"other"}}`: "response_format",
}

func TestRefusalsNameTheParameter(t *testing.T) {
	for body, param := range refusals {
		_, err := parse(body)
		if e := (*Error)(nil); !errors.As(err, &e) || e.Param != param || !strings.HasPrefix(e.Message, param) {
			t.Errorf("%s: %#v, want a refusal of %q", body, err, param)
		}
	}
}

func FuzzParse(f *testing.F) {
	for body := range refusals {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		r, err := parse(body)
		if err != nil && (!errors.As(err, new(*Error)) || !json.Valid(Failure(400, err))) {
			t.Errorf("%#v is no refusal", err)
		}
		if choices := max(len(r.Prompts), min(len(r.Messages), 1)) * r.N; err == nil && (choices < 1 || choices > maxChoices) {
			t.Errorf("%d choices", choices)
		}
	})
}

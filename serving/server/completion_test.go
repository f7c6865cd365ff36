package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/serving/repository"
)

// parrot writes its prompt and its seed, in two pieces. Some prompts have it fail.
func parrot(_ context.Context, r generate.Request, piece func(string) error) (generate.Result, error) {
	said := r.Prompt
	switch {
	case r.Tokens != nil:
		said = fmt.Sprint(r.Tokens)
	case said == "busy":
		return generate.Result{}, generate.ErrBusy
	case said == "long":
		return generate.Result{}, &generate.RequestError{Message: "the prompt is too long"}
	case said == "break":
		return generate.Result{Tokens: []int{1}, PromptTokens: 3}, errors.Join(piece("half"), errors.New("broken"))
	}
	seed := fmt.Sprint("/", r.Seed)
	return generate.Result{Text: said + seed, Tokens: []int{1, 2}, PromptTokens: 3, Reason: "length"}, errors.Join(piece(said), piece(seed))
}

// lengths has a token for each message.
func lengths(_ context.Context, messages []chat.Message) (tokens []int, err error) {
	for _, m := range messages {
		if m.Role == "system" {
			return nil, &chat.Rejection{Reason: "no system"}
		}
		tokens = append(tokens, len(m.Content))
	}
	return tokens, nil
}

var parrots = []Writer{{Name: "a/chatty", Places: 8, Generate: parrot, Chat: lengths}, {Name: "plain", Places: 8, Generate: parrot}}

var changing = regexp.MustCompile(`"created":\d+,|"id":"(chat)?cmpl-\w+",`)

func TestRoutesForText(t *testing.T) {
	h, _ := start(t, Config{Token: "secret"}, parrots...)
	const (
		complete, converse = "POST " + completionsPath, "POST " + chatPath
		hello              = `{"model":"a/chatty","seed":5,"messages":[{"role":"user","content":"hello"}]`
		chunk              = `}],"model":"a/chatty","object":"chat.completion.chunk"}` + "\n\n"
	)
	for _, c := range []struct {
		request, body string
		status        int
		want          string
	}{
		{"GET /v1/models", "", 200, `{"data":[{"id":"a/chatty","object":"model","owned_by":"gorun"},{"id":"plain","object":"model","owned_by":"gorun"}],"models":["sum"],"object":"list"}`},
		{"GET /v1/models/a/chatty", "", 200, `"id":"a/chatty"`},
		{"GET /v1/models/a%2Fchatty", "", 200, `"id":"a/chatty"`},
		{"GET /v2/models/plain/ready", "", 200, `"ready":true`},
		{"GET /v1/models/sum", "", 200, `{"name":"sum","ready":true}`},
		{"POST /v1/models/sum:predict", `{"instances":[[1,2]]}`, 200, `{"predictions":[[203]]}`},
		{complete, `{"model":"plain","prompt":["x",[7]],"n":2,"seed":5}`, 200, `{"choices":[` +
			`{"finish_reason":"length","index":0,"logprobs":null,"text":"x/5"},{"finish_reason":"length","index":1,"logprobs":null,"text":"x/6"},` +
			`{"finish_reason":"length","index":2,"logprobs":null,"text":"[7]/5"},{"finish_reason":"length","index":3,"logprobs":null,"text":"[7]/6"}],` +
			`"model":"plain","object":"text_completion","usage":{"completion_tokens":8,"prompt_tokens":6,"prompt_tokens_details":{"cached_tokens":0},"total_tokens":14}}`},
		{converse, hello + `}`, 200, `"message":{"content":"[5]/5","refusal":null,"role":"assistant"}}],"model":"a/chatty","object":"chat.completion","usage"`},
		{converse, hello + `,"stream":true,"stream_options":{"include_usage":true}}`, 200, `` +
			`data: {"choices":[{"delta":{"content":"[5]","role":"assistant"},"finish_reason":null,"index":0,"logprobs":null` + chunk +
			`data: {"choices":[{"delta":{"content":"/5"},"finish_reason":null,"index":0,"logprobs":null` + chunk +
			`data: {"choices":[{"delta":{},"finish_reason":"length","index":0,"logprobs":null` + chunk +
			`data: {"choices":[],"model":"a/chatty","object":"chat.completion.chunk","usage":{"completion_tokens":2,"prompt_tokens":3,"prompt_tokens_details":{"cached_tokens":0},"total_tokens":5}}` +
			"\n\ndata: [DONE]\n\n"},
		{complete, `{"model":"plain","prompt":"x","stream":true}`, 200, `"text":""}],"model":"plain","object":"text_completion"}` + "\n\ndata: [DONE]\n\n"},
		{complete, `{"model":"plain","prompt":"break","stream":true}`, 200, "\n\n" + `data: {"error":{"code":null,"message":"broken","param":null,"type":"server_error"}}`},
		{complete, `{"model":"plain","prompt":"break"}`, 500, `"type":"server_error"`},
		{complete, `{"model":"plain","prompt":"long","stream":true}`, 400, `{"error":{"code":null,"message":"the prompt is too long","param":null,"type":"invalid_request_error"}}`},
		{complete, `{"model":"plain","prompt":"busy","stream":true}`, 503, `try again later`},
		{complete, `{"model":"plain","prompt":"x","echo":true}`, 400, `"code":"unsupported_parameter","message":"echo is not supported: leave it out","param":"echo"`},
		{complete, `{"model":"sum","prompt":"x"}`, 404, `"code":"model_not_found"`},
		{complete, `{"prompt":"x"}`, 400, `"param":"model"`},
		{complete, `{"prompt":"` + strings.Repeat("x", 1<<20+256) + `"}`, 413, `at most 1048832 bytes are allowed","param"`},
		{"GET " + chatPath, "", 405, `takes POST, not GET","param"`},
		{converse, `{"model":"plain","messages":[{"role":"user","content":"a"}]}`, 400, `plain: the model has no chat template: send a prompt to /v1/completions`},
		{converse, `{"model":"a/chatty","messages":[{"role":"system","content":"a"}]}`, 400, `no system","param":"messages"`},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		status, got := ask(t, method, h.URL+path, c.body, "Authorization", "Bearer secret")
		if got = changing.ReplaceAllString(got, ""); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s %.100s:\n got %d %s\nwant %d %s", c.request, c.body, status, got, c.status, c.want)
		}
	}
	if status, got := ask(t, "POST", h.URL+chatPath, hello+"}"); status != 401 || !strings.Contains(got, `"code":"invalid_api_key"`) {
		t.Errorf("without the token: %d %s", status, got)
	}
}

func TestTextIsCountedAndLogged(t *testing.T) {
	var log bytes.Buffer
	h := NewWriting(new(repository.Repository), Config{Log: slog.New(slog.NewJSONHandler(&log, nil))}, parrots[1:]...).Handler()
	do := func(method, path, body string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
		return w
	}
	if a, b := do("POST", completionsPath, `{"prompt":"private"}`), do("POST", completionsPath, `{"prompt":"private"}`); changing.ReplaceAllString(a.Body.String(), "") == changing.ReplaceAllString(b.Body.String(), "") {
		t.Errorf("two requests without a seed got the same: %s", a.Body)
	}
	do("POST", completionsPath, `{"prompt":"break","stream":true}`)
	if w := do("POST", completionsPath, `{"prompt":"busy"}`); w.Header().Get("Retry-After") == "" {
		t.Errorf("status %d without Retry-After", w.Code)
	}
	metrics := do(http.MethodGet, "/metrics", "").Body.String()
	for _, want := range []string{
		`gorun_prompt_tokens_total{model="plain",version="1"} 9`, `gorun_completion_tokens_total{model="plain",version="1"} 5`,
		`gorun_first_token_seconds_count{model="plain",version="1"} 3`, `nv_inference_request_success{model="plain",version="1"} 2`,
		`reason="OTHER",version="1"} 1`, `reason="QUEUE_FULL",version="1"} 1`,
	} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if got := log.String(); !strings.Contains(got, `"prompt_tokens":3,"completion_tokens":1,"error":"broken"`) || strings.Contains(got, "private") {
		t.Errorf("want tokens and errors, and no prompts, in the log:\n%s", got)
	}
}

func TestCachedTokensAreScopedAndReported(t *testing.T) {
	var scopes sync.Map
	remember := func(_ context.Context, r generate.Request, _ func(string) error) (generate.Result, error) {
		result := generate.Result{PromptTokens: 3, Reason: "stop"}
		if _, seen := scopes.LoadOrStore(r.CacheScope, true); seen {
			result.CachedTokens = 2
		}
		return result, nil
	}
	var log bytes.Buffer
	config := Config{Log: slog.New(slog.NewJSONHandler(&log, nil))}
	h := NewWriting(new(repository.Repository), config, Writer{Name: "m", Places: 8, Generate: remember}).Handler()
	for _, c := range []struct{ authorization, certificate, more string }{
		{},
		{authorization: "Bearer ann"},
		{authorization: "Bearer bob"},
		{certificate: "ann"},
		{certificate: "bob"},
		{authorization: "Bearer ann", certificate: "bob"},
		{authorization: "Bearer ann", more: `,"prompt_cache_key":"1"`},
		{authorization: "Bearer ann", more: `,"prompt_cache_key":"2"`},
		{authorization: "Bearer bob", more: `,"prompt_cache_key":"2"`},
	} {
		for _, want := range []int{0, 2} {
			r := httptest.NewRequest("POST", completionsPath, strings.NewReader(`{"prompt":"x","n":4`+c.more+`}`))
			r.Header.Set("Authorization", c.authorization)
			if c.certificate != "" {
				r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Raw: []byte(c.certificate)}}}
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if !strings.Contains(w.Body.String(), fmt.Sprintf(`"prompt_tokens":3,"prompt_tokens_details":{"cached_tokens":%d}`, want)) {
				t.Errorf("%+v: got %s, want %d of 3 tokens cached", c, w.Body, want)
			}
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if want := `gorun_cached_prompt_tokens_total{model="m",version="1"} 18` + "\n"; !strings.Contains(w.Body.String(), want) {
		t.Errorf("the metrics lack %s", want)
	}
	if got := strings.Count(log.String(), `"cached_tokens":2`); got != 9 {
		t.Errorf("%d log lines have cached tokens, want 9:\n%s", got, &log)
	}
}

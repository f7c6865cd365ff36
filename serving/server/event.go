package server

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"
)

// An event is an HTTP request as AWS Lambda delivers it. Function URLs and HTTP APIs use payload format 2.0. Load
// balancers, REST APIs and HTTP APIs configured for it use format 1.0.
type event struct {
	Path    string            `json:"rawPath"`
	Query   string            `json:"rawQueryString"`
	Headers map[string]string `json:"headers"`
	Context struct {
		Stage string `json:"stage"`
		HTTP  struct {
			Method string `json:"method"`
			From   string `json:"sourceIp"`
		} `json:"http"`
		Old struct {
			From string `json:"sourceIp"`
		} `json:"identity"`
	} `json:"requestContext"`
	Body   string `json:"body"`
	Base64 bool   `json:"isBase64Encoded"`

	OldMethod string `json:"httpMethod"`
	OldPath   string `json:"path"`

	// Lists holds the headers if the load balancer's target group has multi-value headers enabled. In that case
	// Headers is empty, and the reply must use multi-value headers too.
	Lists http.Header `json:"multiValueHeaders"`
}

// A reply is an HTTP response in the format that AWS Lambda expects.
type reply struct {
	Status  int               `json:"statusCode"`
	Headers map[string]string `json:"headers,omitempty"`
	Lists   http.Header       `json:"multiValueHeaders,omitempty"`
	Body    string            `json:"body"`
	Base64  bool              `json:"isBase64Encoded"`
}

// parseEvent decodes an event and reports whether the payload is an HTTP request.
func parseEvent(payload []byte) (e event, web bool) {
	err := json.Unmarshal(payload, &e)
	return e, err == nil && e.Context.HTTP.Method+e.OldMethod != ""
}

// request converts the event to an HTTP request.
func (e event) request(ctx context.Context) (*http.Request, error) {
	var body io.Reader = strings.NewReader(e.Body)
	if e.Base64 {
		plain, err := base64.StdEncoding.DecodeString(e.Body)
		if err != nil {
			return nil, fmt.Errorf("the event's body: %w", err)
		}
		body = strings.NewReader(string(plain))
	}
	r, err := http.NewRequestWithContext(ctx, e.Context.HTTP.Method+e.OldMethod, "/", body)
	if err != nil {
		return nil, err
	}
	path := e.Path + e.OldPath
	if plain, err := url.PathUnescape(path); err == nil { // some gateways have already unescaped it
		path = plain
	}
	r.URL = &url.URL{Path: path, RawQuery: e.Query}
	r.RemoteAddr = e.Context.HTTP.From + e.Context.Old.From
	for name, value := range e.Headers {
		r.Header.Set(name, value)
	}
	if e.listed() {
		for name, values := range e.Lists {
			r.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	return r, nil
}

func (e event) listed() bool { return len(e.Headers) == 0 && len(e.Lists) > 0 }

// reply converts a response to the format that matches the event.
func (e event) reply(w *bufferedResponse) reply {
	r := reply{Status: w.status, Body: w.body.String()}
	if e.listed() {
		r.Lists = w.header
	} else {
		r.Headers = make(map[string]string)
		for name := range w.header {
			r.Headers[name] = w.header.Get(name)
		}
	}
	if r.Base64 = !utf8.ValidString(r.Body); r.Base64 {
		r.Body = base64.StdEncoding.EncodeToString(w.body.Bytes())
	}
	return r
}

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

// event is what AWS Lambda hands over for a request: to a function's URL or through an HTTP API in
// payload format 2.0, or through a load balancer, a REST API or an HTTP API in format 1.0.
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

	// Lists are the headers if a load balancer's target group is set to have several values of
	// one. Then there are no others, and it takes no others back.
	Lists http.Header `json:"multiValueHeaders"`
}

// reply is what it wants back.
type reply struct {
	Status  int               `json:"statusCode"`
	Headers map[string]string `json:"headers,omitempty"`
	Lists   http.Header       `json:"multiValueHeaders,omitempty"`
	Body    string            `json:"body"`
	Base64  bool              `json:"isBase64Encoded"`
}

// parseEvent reads an event, unless the payload is something else.
func parseEvent(payload []byte) (e event, web bool) {
	err := json.Unmarshal(payload, &e)
	return e, err == nil && e.Context.HTTP.Method+e.OldMethod != ""
}

// request is the one that the event tells of.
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
	if plain, err := url.PathUnescape(path); err == nil { // some gateways have done that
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

// reply is the answer in the form of the event.
func (e event) reply(w *kept) reply {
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

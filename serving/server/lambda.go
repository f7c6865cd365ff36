package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// ServeLambda answers invocations of an AWS Lambda function, one after the other, until ctx ends.
// The address is that of the runtime API, which the platform gives in AWS_LAMBDA_RUNTIME_API.
func (s *Server) ServeLambda(ctx context.Context, address string) error {
	api := "http://" + address + "/2018-06-01/runtime/invocation/"
	call := func(method, path string, body []byte) (*http.Response, error) {
		r, err := http.NewRequestWithContext(ctx, method, api+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		return http.DefaultClient.Do(r)
	}
	for {
		next, err := call(http.MethodGet, "next", nil)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("AWS Lambda: %w", err)
		}
		payload, err := io.ReadAll(next.Body)
		next.Body.Close()
		id := next.Header.Get("Lambda-Runtime-Aws-Request-Id")
		if err == nil && (next.StatusCode != http.StatusOK || id == "") {
			err = errors.New(next.Status)
		}
		if err != nil {
			return fmt.Errorf("AWS Lambda: the next invocation: %w", err)
		}
		out, failure := s.invoke(ctx, payload)
		path := id + "/response"
		if failure != nil {
			path = id + "/error"
			out, _ = json.Marshal(map[string]string{"errorType": "Request", "errorMessage": failure.Error()})
		}
		taken, err := call(http.MethodPost, path, out)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("AWS Lambda: answering: %w", err)
		}
		taken.Body.Close() // an answer that is too large is the invocation's error there
	}
}

// invoke has an invocation answered. One that is no HTTP request is the body of a prediction, and
// gets the bare answer or an error.
func (s *Server) invoke(ctx context.Context, payload []byte) ([]byte, error) {
	e, web := parseEvent(payload)
	if !web {
		e = event{OldMethod: http.MethodPost, OldPath: "/invocations", Body: string(payload)}
	}
	r, err := e.request(ctx)
	if err != nil {
		return nil, err
	}
	r.URL.Path = s.below(r, e.Context.Stage)
	w := &kept{header: make(http.Header), status: http.StatusOK}
	s.Handler().ServeHTTP(w, r)
	if web {
		return json.Marshal(e.reply(w))
	}
	if w.status != http.StatusOK {
		return nil, errors.New(strings.TrimSpace(w.body.String()))
	}
	return w.body.Bytes(), nil
}

// below is a request's path without what gateways are called under: the name of an API's stage,
// the base path of a domain, the prefix of a load balancer's rule. It is the longest end of the path
// that the server has an answer for, or all of it.
func (s *Server) below(r *http.Request, stage string) string {
	path := r.URL.Path
	if strings.Trim(path, "/") == stage {
		return "/"
	}
	for rest := path; len(rest) > 1; {
		if s.mux.pattern(&http.Request{Method: r.Method, URL: &url.URL{Path: rest}}) != elsewhere {
			return rest
		}
		next := strings.IndexByte(rest[1:], '/')
		if next < 0 {
			break
		}
		rest = rest[1+next:]
	}
	return path
}

// kept is an answer that is kept until it is whole.
type kept struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header is the answer's.
func (k *kept) Header() http.Header { return k.header }

// WriteHeader keeps the status.
func (k *kept) WriteHeader(status int) { k.status = status }

// Write keeps the body.
func (k *kept) Write(p []byte) (int, error) { return k.body.Write(p) }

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

// ServeLambda handles invocations of an AWS Lambda function, one at a time, until ctx is done. address is the
// runtime API's address, which Lambda provides in AWS_LAMBDA_RUNTIME_API.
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
			return fmt.Errorf("AWS Lambda: fetching the next invocation: %w", err)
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
			return fmt.Errorf("AWS Lambda: sending the response: %w", err)
		}
		taken.Body.Close() // if the response is too large, Lambda fails the invocation itself
	}
}

// invoke handles one AWS Lambda invocation. A payload that is not an HTTP event is treated as the body of a
// prediction request, and the result is the bare response body or an error.
func (s *Server) invoke(ctx context.Context, payload []byte) ([]byte, error) {
	e, web := parseEvent(payload)
	if !web {
		e = event{OldMethod: http.MethodPost, OldPath: "/invocations", Body: string(payload)}
	}
	r, err := e.request(ctx)
	if err != nil {
		return nil, err
	}
	r.URL.Path = s.stripPrefix(r, e.Context.Stage)
	w := &bufferedResponse{header: make(http.Header), status: http.StatusOK}
	s.Handler().ServeHTTP(w, r)
	if web {
		return json.Marshal(e.reply(w))
	}
	if w.status != http.StatusOK {
		return nil, errors.New(strings.TrimSpace(w.body.String()))
	}
	return w.body.Bytes(), nil
}

// stripPrefix returns the request's path without any prefix added by a gateway, such as an API stage name, a
// domain's base path or the prefix of a load balancer rule. The result is the longest suffix of the path that
// matches a route, or the whole path if no suffix matches.
func (s *Server) stripPrefix(r *http.Request, stage string) string {
	path := r.URL.Path
	if strings.Trim(path, "/") == stage {
		return "/"
	}
	for rest := path; len(rest) > 1; {
		if s.mux.pattern(&http.Request{Method: r.Method, URL: &url.URL{Path: rest}}) != catchAll {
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

// bufferedResponse is an http.ResponseWriter that stores the response in memory.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header returns the response headers.
func (k *bufferedResponse) Header() http.Header { return k.header }

// WriteHeader records the status.
func (k *bufferedResponse) WriteHeader(status int) { k.status = status }

// Write appends p to the body.
func (k *bufferedResponse) Write(p []byte) (int, error) { return k.body.Write(p) }

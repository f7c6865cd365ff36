package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

var scheme = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*://`)

func isAddress(target string) bool { return scheme.MatchString(target) }

// A webhook is a URL that receives messages by POST. Its path is a secret, so errors mention only its host.
type webhook string

func (w webhook) check() error {
	u, err := url.Parse(string(w))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return errors.New("want a URL such as https://HOST/PATH, or a command")
	}
	return nil
}

func (w webhook) send(ctx context.Context, m payload) error {
	body, err := w.body(m)
	if err != nil {
		return permanentError{err}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, string(w), bytes.NewReader(body))
	if err != nil {
		return permanentError{w.check()}
	}
	r.Header.Set("Content-Type", "application/json")
	r.Close = true // messages are rare
	// A redirect would turn the POST into a GET, which delivers nothing.
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := client.Do(r)
	if whole, ok := errors.AsType[*url.Error](err); ok {
		err = whole.Err
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.URL.Host, err)
	}
	_ = answer.Body.Close() // only the status code matters
	code := answer.StatusCode
	err = fmt.Errorf("%s returned %d %s", r.URL.Host, code, http.StatusText(code))
	switch {
	case code/100 == 2:
		return nil
	case code/100 == 5, code == http.StatusTooManyRequests, code == http.StatusRequestTimeout:
		return retry.After(err, answer.Header.Get("Retry-After"))
	case code == http.StatusBadRequest:
		return permanentError{fmt.Errorf("%w: it may expect another format: specify a command that converts the JSON", err)}
	}
	return permanentError{fmt.Errorf("%w: check the URL", err)}
}

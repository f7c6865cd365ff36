package credentials

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	patience  = 10 * time.Second // with an issuer
	mostBytes = 1 << 20          // of its answer, or of a file
)

// question is a request to a service that issues credentials.
type question struct {
	method string // "" for GET, or for POST where there is a body
	url    string
	header map[string]string
	form   url.Values
	json   string
	proof  string // the secret in it, which an answer may repeat
}

// ask returns the text of a success. It asks once, because the store's client tries again.
func (h Host) ask(ctx context.Context, q question) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("no answer within %v", patience))
	defer cancel()
	method, body, kind := http.MethodGet, "", ""
	if q.form != nil {
		method, body, kind = http.MethodPost, q.form.Encode(), "application/x-www-form-urlencoded"
	} else if q.json != "" {
		method, body, kind = http.MethodPost, q.json, "application/json"
	}
	r, err := http.NewRequestWithContext(ctx, cmp.Or(q.method, method), q.url, strings.NewReader(body))
	if err != nil {
		return nil, denied{errors.New("its address is no URL")}
	}
	if kind != "" {
		r.Header.Set("Content-Type", kind)
	}
	for name, value := range q.header {
		r.Header.Set(name, value)
	}
	resp, err := h.Transport.RoundTrip(r) // follows no redirect, which would take the proof elsewhere
	var text []byte
	if err == nil {
		defer resp.Body.Close() // only read from
		text, err = io.ReadAll(io.LimitReader(resp.Body, mostBytes))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.URL.Host, cmp.Or(context.Cause(ctx), err))
	}
	if resp.StatusCode/100 == 2 {
		return text, nil
	}
	code, message := reason(text)
	err = errors.New(Line([]string{r.URL.Host, resp.Status, code, message}, q.proof, q.form.Get("client_secret")))
	switch status := resp.StatusCode; {
	case status >= 500, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests,
		status == http.StatusGone, // Azure's metadata service, while it is updated
		code == "Throttling", code == "IDPCommunicationError":
		return nil, err
	}
	return nil, denied{err}
}

// reason reads a refusal in the form of OAuth 2.0, of Google's APIs, or of AWS's.
func reason(text []byte) (code, message string) {
	var oauth struct {
		Error       string
		Description string `json:"error_description"`
	}
	if json.Unmarshal(text, &oauth) == nil && oauth.Error != "" {
		return oauth.Error, oauth.Description
	}
	var nested struct {
		Error struct{ Code, Message string }
	}
	_ = json.Unmarshal(text, &nested) // in any other form the status has to do
	_ = xml.Unmarshal(text, &nested)
	return nested.Error.Code, nested.Error.Message
}

// Line joins what a service has said into a short line, with none of the secrets in it.
func Line(parts []string, secrets ...string) string {
	var kept []string
	for _, part := range parts {
		for _, secret := range secrets {
			if len(secret) >= 8 { // a shorter one would blot out words
				part = strings.NewReplacer(secret, "(secret)", url.QueryEscape(secret), "(secret)").Replace(part)
			}
		}
		part, _, _ = strings.Cut(strings.TrimSpace(part), "\n") // the rest identifies the request
		part = strings.Map(func(r rune) rune {
			if strconv.IsPrint(r) {
				return r
			}
			return -1
		}, part)
		if part != "" {
			kept = append(kept, fmt.Sprintf("%.300s", strings.TrimSuffix(part, ".")))
		}
	}
	return strings.Join(kept, ": ")
}

var errNoSecret = errors.New("the answer has no credentials: a proxy may be in the way")

// bearer asks for an access token of OAuth 2.0 (RFC 6749, section 5.1).
func (h Host) bearer(ctx context.Context, q question) (Secret, error) {
	asked := wallClock()
	text, err := h.ask(ctx, q)
	if err != nil {
		return Secret{}, err
	}
	var said struct {
		Token string          `json:"access_token"`
		In    json.RawMessage `json:"expires_in"`
		On    json.RawMessage `json:"expires_on"`
	}
	if json.Unmarshal(text, &said) != nil || said.Token == "" {
		return Secret{}, errNoSecret
	}
	s := Secret{Token: said.Token}
	if on := seconds(said.On); on > 0 { // Azure's caches repeat the first expires_in
		s.Expires = time.Unix(on, 0)
	} else if in := seconds(said.In); in > 0 {
		s.Expires = asked.Add(time.Duration(in) * time.Second)
	}
	return s, nil
}

// seconds reads a number, which Azure puts in quotes. Anything else is 0.
func seconds(text []byte) int64 {
	n, _ := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 64)
	return n
}

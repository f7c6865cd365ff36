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
	url    string
	header map[string]string
	form   url.Values // nil for a GET
	proof  string     // the secret in it, which an answer may repeat
}

// ask returns the text of a success.
func (h Host) ask(ctx context.Context, q question) ([]byte, error) {
	method, body, kind := http.MethodGet, "", ""
	if q.form != nil {
		method, body, kind = http.MethodPost, q.form.Encode(), "application/x-www-form-urlencoded"
	}
	r, err := http.NewRequestWithContext(ctx, method, q.url, strings.NewReader(body))
	if err != nil {
		return nil, denied{errors.New("its address is no URL")}
	}
	if kind != "" {
		r.Header.Set("Content-Type", kind)
	}
	for name, value := range q.header {
		r.Header.Set(name, value)
	}
	_, text, err := h.send(r, q.proof)
	return text, err
}

// send returns a successful response and its body. It asks once, because its callers retry.
// The secrets are left out of the error.
func (h Host) send(r *http.Request, secrets ...string) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeoutCause(r.Context(), patience, fmt.Errorf("no answer within %v", patience))
	defer cancel()
	resp, err := h.Transport.RoundTrip(r.WithContext(ctx)) // follows no redirect, which would take the proof elsewhere
	var text []byte
	if err == nil {
		defer resp.Body.Close() // only read from
		text, err = io.ReadAll(io.LimitReader(resp.Body, mostBytes))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", r.URL.Host, cmp.Or(context.Cause(ctx), err))
	}
	status := resp.StatusCode
	if status/100 == 2 {
		return resp, text, nil
	}
	code, message := reason(text)
	err = errors.New(Line([]string{r.URL.Host, resp.Status, code, message}, secrets...))
	busy := status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	azure := r.URL.Query().Get("resource") == storageResource // a managed identity
	switch {
	case azure && (busy || status == http.StatusNotFound || status == http.StatusGone), // it is being assigned, or its service updated
		code == "InvalidIdentityToken",             // STS does not know the cluster's new signing key yet
		strings.HasPrefix(message, "AADSTS70021:"): // a federated credential has not reached all regions yet
		return nil, nil, pending{err}
	case busy, code == "Throttling", code == "ThrottlingException", code == "RequestLimitExceeded", code == "IDPCommunicationError":
		return nil, nil, err
	}
	return nil, nil, denied{err}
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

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

	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	requestTimeout = 10 * time.Second // for one request to an issuer
	maxBytes       = 1 << 20          // size limit for a response or a file
)

// A tokenRequest is a request to a service that issues credentials.
type tokenRequest struct {
	url    string
	header map[string]string
	form   url.Values // nil for a GET
	proof  string     // the secret in the request, which a response may echo
}

// ask sends q and returns the body of a successful response.
func (h Host) ask(ctx context.Context, q tokenRequest) ([]byte, error) {
	method, body, kind := http.MethodGet, "", ""
	if q.form != nil {
		method, body, kind = http.MethodPost, q.form.Encode(), "application/x-www-form-urlencoded"
	}
	r, err := http.NewRequestWithContext(ctx, method, q.url, strings.NewReader(body))
	if err != nil {
		return nil, denied{errors.New("its endpoint is not a valid URL")}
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

// send sends r to a service that issues credentials, and returns the response and its body if the status is 2xx. It
// makes one attempt, because its callers retry. The given secrets are redacted from the error.
func (h Host) send(r *http.Request, secrets ...string) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeoutCause(r.Context(), requestTimeout, fmt.Errorf("no response within %v", requestTimeout))
	defer cancel()
	resp, err := h.Transport.RoundTrip(r.WithContext(ctx)) // never follows redirects, which could leak the secret
	var text []byte
	if err == nil {
		defer resp.Body.Close() // read-only
		text, err = io.ReadAll(io.LimitReader(resp.Body, maxBytes))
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
	err = retry.After(err, resp.Header.Get("Retry-After"))
	busy := status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	azure := r.URL.Query().Get("resource") == storageResource // a managed identity
	switch {
	// The identity is being assigned, or its service is being updated.
	case azure && (busy || status == http.StatusNotFound || status == http.StatusGone),
		code == "InvalidIdentityToken",             // STS does not know the cluster's new signing key yet
		strings.HasPrefix(message, "AADSTS70021:"): // a federated credential has not propagated to all regions yet
		return nil, nil, pending{err}
	case busy, code == "Throttling", code == "ThrottlingException", code == "RequestLimitExceeded", code == "IDPCommunicationError":
		return nil, nil, err
	}
	return nil, nil, denied{err}
}

// reason parses an error response in the format of OAuth 2.0, Google APIs or AWS.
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
	_ = json.Unmarshal(text, &nested) // for any other format, only the status is reported
	_ = xml.Unmarshal(text, &nested)
	return nested.Error.Code, nested.Error.Message
}

// Line joins parts of a service's response into one short line, with the secrets redacted.
func Line(parts []string, secrets ...string) string {
	var kept []string
	for _, part := range parts {
		for _, secret := range secrets {
			if len(secret) >= 8 { // redacting a shorter string would mangle ordinary words
				part = strings.NewReplacer(secret, "(secret)", url.QueryEscape(secret), "(secret)").Replace(part)
			}
		}
		part, _, _ = strings.Cut(strings.TrimSpace(part), "\n") // the remaining lines only identify the request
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

var errNoSecret = errors.New("the response contains no credentials: a proxy may be interfering")

// bearer requests an OAuth 2.0 access token (RFC 6749, section 5.1).
func (h Host) bearer(ctx context.Context, q tokenRequest) (Secret, error) {
	asked := wallClock()
	text, err := h.ask(ctx, q)
	if err != nil {
		return Secret{}, err
	}
	var parsed struct {
		Token string          `json:"access_token"`
		In    json.RawMessage `json:"expires_in"`
		On    json.RawMessage `json:"expires_on"`
	}
	if json.Unmarshal(text, &parsed) != nil || parsed.Token == "" {
		return Secret{}, errNoSecret
	}
	s := Secret{Token: parsed.Token}
	if on := seconds(parsed.On); on > 0 { // prefer expires_on: Azure's caches repeat the original expires_in
		s.Expires = time.Unix(on, 0)
	} else if in := seconds(parsed.In); in > 0 {
		s.Expires = asked.Add(time.Duration(in) * time.Second)
	}
	return s, nil
}

// seconds parses an integer, which Azure puts in quotes. It returns 0 for anything else.
func seconds(text []byte) int64 {
	n, _ := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 64)
	return n
}

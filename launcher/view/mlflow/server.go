package mlflow

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/view"
)

// maxResponseBytes limits how much of a response is read.
const maxResponseBytes = 8 << 20

// server is a client of a tracking server's REST API.
type server struct {
	base                  url.URL // without credentials
	token, user, password string
	workspace             string
	client                *http.Client
}

// newServer configures a client from MLflow's environment variables. Its errors never quote the URI, which may
// contain a password.
func newServer(variable func(string) string) (*server, error) {
	u, err := url.Parse(variable("MLFLOW_TRACKING_URI"))
	if err == nil && u.Scheme == "azureml" { // Azure ML serves the same API at this URL, authenticated by the job's MLFLOW_TRACKING_TOKEN
		u.Scheme = "https"
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("gorun can only log to a tracking server: want http://HOST:PORT or https://HOST")
	}
	if signed, _ := strconv.ParseBool(variable("MLFLOW_TRACKING_AWS_SIGV4")); signed || variable("MLFLOW_TRACKING_AUTH") != "" {
		return nil, errors.New("gorun supports neither MLFLOW_TRACKING_AWS_SIGV4 nor MLFLOW_TRACKING_AUTH: use a token, a password or a client certificate")
	}
	password, _ := u.User.Password()
	s := &server{
		base:  url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")},
		token: variable("MLFLOW_TRACKING_TOKEN"), workspace: variable("MLFLOW_WORKSPACE"),
		user: cmp.Or(variable("MLFLOW_TRACKING_USERNAME"), u.User.Username()), password: cmp.Or(variable("MLFLOW_TRACKING_PASSWORD"), password),
	}
	transport := http.DefaultTransport.(*http.Transport).Clone() // the default is always an *http.Transport
	insecure, _ := strconv.ParseBool(variable("MLFLOW_TRACKING_INSECURE_TLS"))
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: insecure}
	if path := variable("MLFLOW_TRACKING_SERVER_CERT_PATH"); path != "" {
		pem, err := os.ReadFile(path)
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if err != nil || !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("MLFLOW_TRACKING_SERVER_CERT_PATH=%s: want a PEM file of certificates", path)
		}
	}
	if path := variable("MLFLOW_TRACKING_CLIENT_CERT_PATH"); path != "" {
		// Reload for each connection, since the certificate may be renewed.
		load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			certificate, err := tls.LoadX509KeyPair(path, path)
			return &certificate, err
		}
		if _, err := load(nil); err != nil {
			return nil, fmt.Errorf("MLFLOW_TRACKING_CLIENT_CERT_PATH=%s: want one PEM file with a certificate and its key", path)
		}
		transport.TLSClientConfig.GetClientCertificate = load
	}
	// Don't follow redirects: they would turn a POST into a GET, and usually lead to a login page.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	s.client = &http.Client{Transport: transport, CheckRedirect: stay}
	return s, nil
}

// An apiError is an unsuccessful response from the server.
type apiError struct {
	status  int
	Code    string `json:"error_code"`
	Message string `json:"message"`
}

func (r *apiError) Error() string {
	line := fmt.Sprintf("the server returned %d %s", r.status, http.StatusText(r.status))
	if r.Message != "" {
		line += fmt.Sprintf(": %.300s", r.Message)
	}
	if r.status == http.StatusUnauthorized {
		line += ": set MLFLOW_TRACKING_TOKEN, or MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD"
	}
	return line
}

// hasErrorCode reports whether err is a response with the given MLflow error code.
func hasErrorCode(err error, code string) bool {
	r, ok := errors.AsType[*apiError](err)
	return ok && r.Code == code
}

// isPermanent reports whether a request was rejected because of its content, so that a retry would fail too.
func isPermanent(err error) bool {
	r, ok := errors.AsType[*apiError](err)
	return ok && (r.status == http.StatusBadRequest || r.status == http.StatusRequestEntityTooLarge)
}

// object is the JSON body of a request.
type object = map[string]any

func (s *server) get(ctx context.Context, route, name, value string, answer any) error {
	u := s.base.JoinPath("api/2.0/mlflow", route)
	u.RawQuery = url.Values{name: {value}}.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	return s.do(req, answer)
}

func (s *server) post(ctx context.Context, route string, request object, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.base.JoinPath("api/2.0/mlflow", route).String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	return s.do(req, answer)
}

// do sends req and decodes the response into answer, unless answer is nil.
func (s *server) do(req *http.Request, answer any) error {
	switch {
	case s.user != "" && s.password != "": // a password takes precedence, as in MLflow's own client
		req.SetBasicAuth(s.user, s.password)
	case s.token != "":
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	if s.workspace != "" {
		req.Header.Set("X-MLFLOW-WORKSPACE", s.workspace)
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", &s.base, cmp.Or(errors.Unwrap(err), err))
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode/100 != 2 {
		r := &apiError{status: resp.StatusCode}
		_ = body.Decode(r) // an error from a proxy may not be JSON
		return retry.After(r, resp.Header.Get("Retry-After"))
	}
	if answer == nil {
		_, _ = io.CopyN(io.Discard, resp.Body, maxResponseBytes) // drain the body so that the connection can be reused
	} else if body.Decode(answer) != nil {
		return fmt.Errorf("%s did not respond like an MLflow tracking server", &s.base)
	}
	view.Extend(req.Context(), view.EndWithin) // the end of a job takes several requests
	return nil
}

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

	"github.com/gorun-ml/gorun/launcher/view"
)

// mostAnswer bounds what is read of an answer, in bytes.
const mostAnswer = 8 << 20

// server is a tracking server's REST API.
type server struct {
	base                  url.URL // without credentials
	token, user, password string
	workspace             string
	client                *http.Client
}

// newServer reads MLflow's variables. Its errors never quote the URI, which may have a password.
func newServer(variable func(string) string) (*server, error) {
	u, err := url.Parse(variable("MLFLOW_TRACKING_URI"))
	if err == nil && u.Scheme == "azureml" { // Azure ML serves the same API there, to the job's MLFLOW_TRACKING_TOKEN
		u.Scheme = "https"
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("gorun logs only to a server: want http://HOST:PORT or https://HOST")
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
	transport := http.DefaultTransport.(*http.Transport).Clone() // the default is one
	insecure, _ := strconv.ParseBool(variable("MLFLOW_TRACKING_INSECURE_TLS"))
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: insecure}
	if path := variable("MLFLOW_TRACKING_SERVER_CERT_PATH"); path != "" {
		pem, err := os.ReadFile(path)
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if err != nil || !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("MLFLOW_TRACKING_SERVER_CERT_PATH=%s: want a file of certificates in PEM", path)
		}
	}
	if path := variable("MLFLOW_TRACKING_CLIENT_CERT_PATH"); path != "" {
		load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // for each connection, as it may be renewed
			certificate, err := tls.LoadX509KeyPair(path, path)
			return &certificate, err
		}
		if _, err := load(nil); err != nil {
			return nil, fmt.Errorf("MLFLOW_TRACKING_CLIENT_CERT_PATH=%s: want one PEM file with a certificate and its key", path)
		}
		transport.TLSClientConfig.GetClientCertificate = load
	}
	// A redirect would turn a POST into a GET, and mostly leads to a page for logging in.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	s.client = &http.Client{Transport: transport, CheckRedirect: stay}
	return s, nil
}

// refusal is an answer other than success.
type refusal struct {
	status  int
	Code    string `json:"error_code"`
	Message string `json:"message"`
}

func (r *refusal) Error() string {
	line := fmt.Sprintf("the server answers %d %s", r.status, http.StatusText(r.status))
	if r.Message != "" {
		line += fmt.Sprintf(": %.300s", r.Message)
	}
	if r.status == http.StatusUnauthorized {
		line += ": set MLFLOW_TRACKING_TOKEN, or MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD"
	}
	return line
}

// refusedWith says whether the server has answered with one of its error codes.
func refusedWith(err error, code string) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.Code == code
}

// hopeless says whether a request was refused for what it has, so that it would be refused again.
func hopeless(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && (r.status == http.StatusBadRequest || r.status == http.StatusRequestEntityTooLarge)
}

// object is a request's JSON.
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

// do sends a request and decodes its answer, unless that is nil.
func (s *server) do(req *http.Request, answer any) error {
	switch {
	case s.user != "" && s.password != "": // first, as in MLflow's own client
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
	body := json.NewDecoder(io.LimitReader(resp.Body, mostAnswer))
	if resp.StatusCode/100 != 2 {
		r := &refusal{status: resp.StatusCode}
		_ = body.Decode(r) // a proxy's refusal is no JSON
		return r
	}
	if answer == nil {
		_, _ = io.CopyN(io.Discard, resp.Body, mostAnswer) // so that the connection is used again
	} else if body.Decode(answer) != nil {
		return fmt.Errorf("%s does not answer as a tracking server does", &s.base)
	}
	view.Extend(req.Context(), view.EndWithin) // the end of a job takes several requests
	return nil
}

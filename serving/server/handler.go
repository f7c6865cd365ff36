package server

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"

	"github.com/gorun-ml/gorun/serving/internal/openai"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A handler responds to a request, or returns an error without having written a response.
type handler func(http.ResponseWriter, *http.Request) error

// ServeHTTP calls h and responds with its error, if any.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		fail(w, err)
	}
}

// withVersion calls h with the model version that the path names. An unknown one fails before a possibly large body is read.
func (s *Server) withVersion(h func(http.ResponseWriter, *http.Request, *repository.Version) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		v, err := s.models.Lookup(r.PathValue("model"), r.PathValue("version"))
		if err != nil {
			return err
		}
		return h(w, r, v)
	}
}

// A statusError is an error that states its own HTTP status.
type statusError struct {
	error
	status int
}

// Unwrap returns the underlying error.
func (e *statusError) Unwrap() error { return e.error }

func withStatus(code int, err error) error { return &statusError{err, code} }

// readError sets the HTTP status of an error from reading a request body.
func readError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return withStatus(http.StatusRequestTimeout, err)
	case status(err) == http.StatusInternalServerError:
		return withStatus(http.StatusBadRequest, err)
	}
	return err
}

// answer responds with v as JSON.
func answer(w http.ResponseWriter, v any) error {
	out, err := json.Marshal(v)
	if err == nil {
		w.Header().Set("Content-Type", inJSON)
		w.Write(out)
	}
	return err
}

// fail writes an error response in the format of the request's protocol.
func fail(w http.ResponseWriter, err error) {
	code := status(err)
	out, _ := json.Marshal(map[string]string{"error": err.Error()})
	if seen, ok := w.(*recorder); ok {
		seen.about.why = err
		if seen.writes {
			out = openai.Failure(code, err)
		}
	}
	w.Header().Set("Content-Type", inJSON)
	if overloaded(err) {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(code)
	w.Write(out)
}

package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
)

// In the KServe V1 protocol, a request is {"instances": [row, …]} and the response is {"predictions": [row, …]}. A
// row is an array or, for a model with several inputs, an object of arrays.

func (s *Server) list(w http.ResponseWriter, r *http.Request) error {
	names := []string{}
	for _, v := range s.models.List() {
		if s.sees(r.Context(), v.Model) {
			names = append(names, v.Model)
		}
	}
	list := map[string]any{"models": slices.Compact(names)}
	s.listWriters(r.Context(), list)
	return answer(w, list)
}

func (s *Server) modelReadyV1(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("model")
	if s.named(name) == nil && (strings.HasSuffix(name, ":predict") || strings.HasSuffix(name, ":explain")) {
		w.Header().Set("Allow", http.MethodPost)
		return withStatus(http.StatusMethodNotAllowed, fmt.Errorf("%s requires a POST with {\"instances\": [row, ...]}", r.URL.Path))
	}
	return s.modelReady(w, r)
}

// predictDefault handles the prediction routes of platforms whose path has no model name.
func (s *Server) predictDefault(w http.ResponseWriter, r *http.Request) error {
	name := s.config.Default
	if name == "" {
		models := s.models.List()
		if len(models) == 0 {
			return withStatus(http.StatusServiceUnavailable, errors.New("no model is loaded"))
		}
		if name = models[0].Model; models[len(models)-1].Model != name {
			return withStatus(http.StatusNotFound, fmt.Errorf("%s does not name a model and several are loaded: start the server with --default MODEL", r.URL.Path))
		}
	}
	if err := s.may(r.Context(), access.Predict, name); err != nil {
		return err
	}
	v, err := s.models.Lookup(name, "")
	if err != nil {
		return err
	}
	return s.predict(w, r, v)
}

func (s *Server) predict(w http.ResponseWriter, r *http.Request, v *repository.Version) error {
	infoFrom(r.Context()).setVersion(v)
	body, give, err := s.bodies.read(r)
	if err != nil {
		return readError(err)
	}
	defer give()
	if body, err = inUTF8(r.Header, body); err != nil {
		return err
	}
	asked, answered := formats(r.Header)
	q := infoFrom(r.Context())
	if asked == inJSON {
		body = text.NullForNaN(body)
		q.id = cmp.Or(idIn(body), q.id)
	}
	id := s.returnID(w, q)
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	t, outputs, err := s.predictRows(r.Context(), v.Model, len(body), fromBody(body, asked, strings.ToLower(parameters["header"])))
	if err != nil {
		return err
	}
	if len(outputs) == 0 || outputs[0].Rows() == 0 {
		return withStatus(http.StatusBadRequest, errors.New("the model has no output"))
	}
	csv := &rows.CSV{Verbatim: s.config.VerbatimCSV}
	var out []byte
	if answered == inCSV {
		out, err = t.lines(csv, outputs)
	} else {
		out, err = t.predictions(outputs, q.warnings)
	}
	if err != nil {
		return err
	}
	if id != "" && answered == inJSON {
		out = withID(out, id)
	}
	if csv.Guarded > 0 {
		q.warnings = append(q.warnings, rows.GuardNotice(csv.Guarded))
	}
	warn(w.Header(), q.warnings)
	send(w, r, answered, out)
	return nil
}

// predictRows looks up a version of the named model, parses a request of size bytes with read, and runs
// inference on its rows.
func (s *Server) predictRows(ctx context.Context, name string, size int, read func(*table) error) (table, []serving.Tensor, error) {
	for {
		v, err := s.models.Lookup(name, "")
		if err != nil {
			return table{}, nil, err
		}
		infoFrom(ctx).setVersion(v)
		t, outputs, err := s.askTable(ctx, repository.Request{Model: name, ReadFor: v}, size, read)
		if err == nil {
			err = divisible(t.version, outputs, t.rows.Len())
		}
		if !errors.Is(err, repository.ErrUnknown) { // otherwise the version was just unloaded, so retry
			return t, outputs, err
		}
	}
}

// divisible returns an error unless the outputs that version v computed for a request of n rows can be written as a
// list of predictions. They can if each has one row per request row. They also can if they form a list of another
// length, such as the boxes and scores of the objects in an image.
func divisible(v *repository.Version, outputs []serving.Tensor, n int) error {
	err := perrow.Check(v.Queue, outputs, n)
	if err == nil {
		return nil
	}
	length := outputs[0].Rows()
	differs := func(t serving.Tensor) bool { return len(t.Shape) == 0 || t.Rows() != length }
	if length != n && !slices.ContainsFunc(outputs, differs) {
		return nil
	}
	return &serving.BadRequest{Err: fmt.Errorf("%w: use POST /v2/models/%s/infer, which returns whole outputs", err, v.Model)}
}

// The media types of KServe V1 requests and responses.
const inJSON, inCSV = "application/json", "text/csv"

// formats returns the formats of the request and the response. They are the same unless the Accept header selects
// the other format.
func formats(h http.Header) (asked, answered string) {
	asked = inJSON
	if strings.HasPrefix(h.Get("Content-Type"), inCSV) {
		asked = inCSV
	}
	switch accepted := h.Get("Accept"); {
	case strings.Contains(accepted, inJSON):
		return asked, inJSON
	case strings.Contains(accepted, inCSV):
		return asked, inCSV
	}
	return asked, asked
}

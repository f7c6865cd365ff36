package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/v2"
)

// In the KServe V1 protocol, a request is {"instances": [row, …]} and the response is {"predictions": [row, …]}. A
// row is an array or, for a model with several inputs, an object of arrays.

func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	names := []string{}
	for _, v := range s.models.List() {
		if s.sees(r.Context(), v.Model) {
			names = append(names, v.Model)
		}
	}
	list := map[string]any{"models": slices.Compact(names)}
	s.listWriters(r.Context(), list)
	answer(w, list)
}

func (s *Server) modelReadyV1(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("model")
	if s.describe(w, name) {
		return
	}
	if strings.HasSuffix(name, ":predict") || strings.HasSuffix(name, ":explain") {
		w.Header().Set("Allow", http.MethodPost)
		fail(w, http.StatusMethodNotAllowed, fmt.Errorf("%s requires a POST with {\"instances\": [row, ...]}", r.URL.Path))
		return
	}
	v, err := s.models.Lookup(name, "")
	if err != nil {
		fail(w, status(err), err)
		return
	}
	answer(w, map[string]any{"name": v.Model, "ready": true})
}

func (s *Server) predictV1(w http.ResponseWriter, r *http.Request) {
	s.predict(w, r, r.PathValue("model"))
}

// predictDefault handles the prediction routes of platforms whose path has no model name.
func (s *Server) predictDefault(w http.ResponseWriter, r *http.Request) {
	name := s.config.Default
	if name == "" {
		models := s.models.List()
		if len(models) == 0 {
			fail(w, http.StatusServiceUnavailable, errors.New("no model is loaded"))
			return
		}
		if name = models[0].Model; models[len(models)-1].Model != name {
			fail(w, http.StatusNotFound, fmt.Errorf("%s does not name a model and several are loaded: start the server with --default MODEL", r.URL.Path))
			return
		}
	}
	if err := s.may(r.Context(), access.Predict, name); err != nil {
		fail(w, status(err), err)
		return
	}
	s.predict(w, r, name)
}

func (s *Server) predict(w http.ResponseWriter, r *http.Request, name string) {
	v, err := s.models.Lookup(name, "")
	if err != nil {
		fail(w, status(err), err) // before reading a possibly large body
		return
	}
	infoFrom(r.Context()).setVersion(v)
	body, give, err := s.bodies.read(r)
	if err != nil {
		fail(w, s.readStatus(err), err)
		return
	}
	defer give()
	if body, err = inUTF8(r.Header, body); err != nil {
		fail(w, http.StatusUnsupportedMediaType, err)
		return
	}
	asked, answered := formats(r.Header)
	q := infoFrom(r.Context())
	if asked.media == inJSON.media {
		body = text.NullForNaN(body)
		q.id = cmp.Or(idIn(body), q.id)
	}
	id := s.returnID(w, q)
	outputs, answered, err := s.predictRows(r.Context(), name, body, asked, answered)
	if err != nil {
		fail(w, status(err), err)
		return
	}
	if len(outputs) == 0 || outputs[0].Rows() == 0 {
		fail(w, http.StatusBadRequest, errors.New("the model has no output"))
		return
	}
	csv := &rows.CSV{Verbatim: s.config.VerbatimCSV}
	out, err := answered.write(csv, outputs)
	if err != nil {
		fail(w, status(err), err)
		return
	}
	if id != "" && answered.media == inJSON.media {
		out = withID(out, id)
	}
	if csv.Guarded > 0 {
		q.warnings = append(q.warnings, rows.GuardNotice(csv.Guarded))
	}
	warn(w.Header(), q.warnings)
	send(w, r, answered.media, out)
}

// predictRows looks up a version of the named model, parses the request body in format f, and runs inference on its
// rows. It returns the outputs and the response format. That is the argument answered, with its encoder replaced if
// the model is tabular.
func (s *Server) predictRows(ctx context.Context, name string, body []byte, f, answered format) ([]serving.Tensor, format, error) {
	for {
		v, err := s.models.Lookup(name, "")
		if err != nil {
			return nil, answered, err
		}
		infoFrom(ctx).setVersion(v)
		if _, ok := v.Texts.(*tabular.Reader); ok {
			t, outputs, err := s.askTable(ctx, repository.Request{Model: name, ReadFor: v}, len(body), fromBody(body, f))
			if errors.Is(err, repository.ErrUnknown) {
				continue
			}
			if err == nil {
				err = divisible(t.version, outputs, infoFrom(ctx).rows)
			}
			answered.write = asJSON(t.predictions)
			if answered.media == inCSV.media {
				answered.write = t.lines
			}
			return outputs, answered, err
		}
		in, err := f.parse(body, v.Inputs())
		if err != nil && v.Texts != nil {
			if texts, bad := f.parse(body, v.Texts.Specs()); bad == nil {
				in, err = texts, nil
			}
		}
		if err != nil {
			return nil, answered, &serving.BadRequest{Err: err}
		}
		by, outputs, err := s.ask(ctx, repository.Request{Model: name, In: in, ReadFor: v})
		if err == nil {
			err = divisible(by, outputs, in[0].Rows())
		}
		if !errors.Is(err, repository.ErrUnknown) { // otherwise the version was just unloaded, so retry
			return outputs, answered, err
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

// A format is a media type for KServe V1 requests and responses, JSON or CSV, with the functions that parse and
// encode its rows.
type format struct {
	media string
	parse func(body []byte, specs []serving.Spec) ([]serving.Tensor, error)
	write encoder
}

// An encoder encodes a model's outputs as a response body. Only CSV encoders use the csv argument, which escapes
// spreadsheet formulas.
type encoder func(csv *rows.CSV, outputs []serving.Tensor) ([]byte, error)

func asJSON(write func([]serving.Tensor) ([]byte, error)) encoder {
	return func(_ *rows.CSV, outputs []serving.Tensor) ([]byte, error) { return write(outputs) }
}

var (
	inJSON = format{"application/json", instances, asJSON(predictions)}
	inCSV  = format{"text/csv", rows.ParseCSV, lines}
)

// formats returns the formats of the request and the response. They are the same unless the Accept header selects
// the other format.
func formats(h http.Header) (asked, answered format) {
	asked = inJSON
	if strings.HasPrefix(h.Get("Content-Type"), inCSV.media) {
		asked = inCSV
	}
	switch accepted := h.Get("Accept"); {
	case strings.Contains(accepted, inJSON.media):
		return asked, inJSON
	case strings.Contains(accepted, inCSV.media):
		return asked, inCSV
	}
	return asked, asked
}

// instances parses the rows of a JSON request into tensors.
func instances(body []byte, specs []serving.Spec) ([]serving.Tensor, error) {
	var request struct {
		Instances json.RawMessage `json:"instances"`
	}
	if short, arrays, ok := v2.Cut(body, "instances"); ok && len(arrays) == 1 && json.Unmarshal(short, &request) == nil {
		if array, ok := v2.Pasted(request.Instances, arrays); ok {
			if elements, ok := v2.Elements(array); ok {
				if in, err := rows.Parse(elements, specs); err == nil {
					return in, nil
				}
			}
		}
	}
	// The rows are not plain numbers, or are invalid. Use the general parser, which reports errors.
	instances, err := listed(body)
	if err != nil {
		return nil, err
	}
	return rows.Parse(instances, specs)
}

// lines encodes outputs as CSV, one line per row.
func lines(csv *rows.CSV, outputs []serving.Tensor) (out []byte, err error) {
	for i := range outputs[0].Rows() {
		if out, err = csv.Append(out, outputs, i); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// predictions encodes outputs as a KServe V1 JSON response.
func predictions(outputs []serving.Tensor) ([]byte, error) {
	out := []byte(`{"predictions":[`)
	var err error
	for i := range outputs[0].Rows() {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = rows.Append(out, outputs, i); err != nil {
			return nil, err
		}
	}
	return append(out, `]}`...), nil
}

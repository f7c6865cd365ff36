package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
	"github.com/gorun-ml/gorun/serving/trace"
	"github.com/gorun-ml/gorun/serving/v2"
)

// headerLength is the header in which the binary tensor extension gives the length of the JSON part.
const headerLength = "Inference-Header-Content-Length"

// metadata handles GET /v2/models/M.
func (s *Server) metadata(w http.ResponseWriter, _ *http.Request, v *repository.Version) error {
	type tensor struct {
		Name  string       `json:"name"`
		Type  serving.Type `json:"datatype"`
		Shape []int        `json:"shape"`
	}
	list := func(specs []serving.Spec) []tensor {
		out := make([]tensor, len(specs))
		for i, s := range specs {
			out[i] = tensor{s.Name, s.Type, s.Shape}
		}
		return out
	}
	metadata := map[string]any{
		"name": v.Model, "versions": s.models.Versions(v.Model), "platform": "onnx_gorun",
		"inputs": list(v.Listed()), "outputs": list(v.Queue.Outputs()),
	}
	if columns := v.About().Columns; len(columns) > 0 {
		metadata["columns"] = columns
	}
	return answer(w, metadata)
}

// preprocessing responds with a description of how raw data is converted to the model's input, and of what the
// outputs mean.
func (s *Server) preprocessing(w http.ResponseWriter, _ *http.Request, v *repository.Version) error {
	return answer(w, json.RawMessage(cmp.Or(string(v.About().Preprocessing), "null")))
}

func (s *Server) modelReady(w http.ResponseWriter, r *http.Request) error {
	if name := r.PathValue("model"); r.PathValue("version") == "" && s.named(name) != nil {
		return s.describe(w, name)
	}
	v, err := s.models.Lookup(r.PathValue("model"), r.PathValue("version"))
	if err != nil {
		return err
	}
	return answer(w, map[string]any{"name": v.Model, "ready": true})
}

func (s *Server) infer(w http.ResponseWriter, r *http.Request, v *repository.Version) error {
	q := infoFrom(r.Context())
	q.setVersion(v)
	body, give, err := s.bodies.read(r)
	if err != nil {
		return readError(err)
	}
	defer give()
	header := -1
	if h := r.Header.Get(headerLength); h != "" {
		if header, err = strconv.Atoi(h); err != nil || header < 0 {
			return withStatus(http.StatusBadRequest, fmt.Errorf("%s is %q: want a number of bytes", headerLength, h))
		}
	}
	if header < 0 {
		body = text.NullForNaN(body)
	}
	request, err := v2.ParseRequest(body, header)
	if err != nil {
		return withStatus(http.StatusBadRequest, err)
	}
	if request.ID != "" {
		q.id = request.ID
	}
	request.ID = cmp.Or(request.ID, s.returnID(w, q))
	v, outputs, err := s.run(r.Context(), r.PathValue("model"), r.PathValue("version"), request.Inputs)
	if err != nil {
		return err
	}
	response := v2.Response{Model: v.Model, Version: v.Name(), ID: request.ID, Outputs: outputs, Exact: q.exact, Labels: v.About().Labels, Warnings: q.warnings}
	out, header, err := response.Append(nil, request)
	if err != nil {
		return err
	}
	media := "application/json"
	if header >= 0 {
		media = "application/octet-stream"
		w.Header().Set(headerLength, strconv.Itoa(header))
	}
	warn(w.Header(), q.warnings)
	send(w, r, media, out)
	return nil
}

// run executes an Open Inference Protocol request.
func (s *Server) run(ctx context.Context, name, version string, in []serving.Tensor) (*repository.Version, []serving.Tensor, error) {
	for {
		v, err := s.models.Lookup(name, version)
		if err != nil {
			return nil, nil, err
		}
		infoFrom(ctx).setVersion(v)
		var out []serving.Tensor
		request := repository.Request{Model: name, Version: version, In: in, ReadFor: v}
		if _, ok := v.Texts.(*tabular.Reader); ok || v.Texts == nil && areCells(in, v.Queue.Inputs()) {
			size := 0
			for _, t := range in {
				size += len(t.Data)
			}
			var t table
			t, out, err = s.askTable(ctx, request, size, fromTensors(in))
			v = t.version
		} else {
			v, out, err = s.ask(ctx, request)
		}
		if !errors.Is(err, repository.ErrUnknown) { // otherwise the version was just replaced or removed, so retry
			return v, out, err
		}
	}
}

// areCells reports whether a request has a string tensor for each column, rather than the model's own inputs.
func areCells(in []serving.Tensor, inputs []serving.Spec) bool {
	absent := func(s serving.Spec) bool {
		return !slices.ContainsFunc(in, func(t serving.Tensor) bool { return t.Name == s.Name && t.Type == s.Type })
	}
	return !slices.ContainsFunc(in, func(t serving.Tensor) bool { return t.Type != serving.BYTES }) && slices.ContainsFunc(inputs, absent)
}

// ask runs a request through the repository and records which version answered.
func (s *Server) ask(ctx context.Context, request repository.Request) (*repository.Version, []serving.Tensor, error) {
	begin, span, q := time.Now(), trace.Inside(ctx, "infer"), infoFrom(ctx)
	request.ID = q.id
	a := s.models.Ask(ctx, request)
	v, in, out, err := a.Version, request.In, a.Out, a.Err
	why := ""
	if err != nil {
		why = err.Error()
	}
	if v != nil {
		if len(in) > 0 {
			q.rows = in[0].Rows()
		}
		q.setVersion(v)
		q.took = time.Since(begin)
		if reader, ok := v.Texts.(*texts.Reader); ok && err == nil {
			if warning := (*rowinput.Texts)(reader).Truncation(in, 0); warning != "" {
				q.warnings = append(q.warnings, warning)
			}
		}
		span.Text("model", v.Model)
		span.Text("version", v.Name())
		span.Number("rows", q.rows)
	}
	span.Done(why)
	if s.config.Round != nil {
		q.exact, out = out, s.rounded(out)
	}
	return v, out, err
}

func (s *Server) index(w http.ResponseWriter, r *http.Request) error {
	type entry struct {
		Name    string `json:"name"`
		Version string `json:"version"`
		State   string `json:"state"`
	}
	list := []entry{}
	for _, v := range s.models.List() {
		if s.sees(r.Context(), v.Model) {
			list = append(list, entry{v.Model, v.Name(), "READY"})
		}
	}
	return answer(w, list)
}

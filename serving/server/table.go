package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
)

// A table holds the parsed rows of a request. The parsing is specific to one version of the model.
type table struct {
	version *repository.Version
	reader  *rowinput.Reader
	trained bool             // the model is from gorun learn
	rows    *rowinput.Rows   // nil if the request holds already encoded tensors
	encoded []serving.Tensor // the encoded tensors, in that case
	header  bool             // whether a CSV response has a header
}

func (t table) input() []serving.Tensor {
	if t.rows == nil {
		return t.encoded
	}
	return t.rows.Input(0, t.rows.Len(), nil)
}

// readTable parses a request for version v. It calls read, which comes from fromBody, fromList or fromTensors, to fill
// in the rows. A text model takes them as its own input if it can, and otherwise as texts.
func readTable(v *repository.Version, read func(*table) error) (table, error) {
	if reader, ok := v.Texts.(*rowinput.Reader); ok {
		t := table{version: v, reader: reader, trained: true, header: true}
		err := read(&t)
		return t, err
	}
	as := func(inputs []serving.Spec) (t table, err error) {
		t.version = v
		if t.reader, err = rowinput.New(inputs, rowinput.Options{Columns: v.About().Columns}); err == nil {
			err = read(&t)
		}
		return t, err
	}
	t, err := as(v.Queue.Inputs())
	if err != nil && v.Texts != nil {
		if texts, bad := as(v.Texts.Specs()); bad == nil || errors.Is(bad, rowinput.ErrText) {
			return texts, bad
		}
	}
	return t, err
}

// fromBody returns a function for readTable that parses the rows of a KServe V1 request body, in JSON or CSV.
// header is the parameter of text/csv.
func fromBody(body []byte, media, header string) func(*table) error {
	return func(t *table) (err error) {
		if media == inCSV {
			t.rows, t.header, err = rowinput.ReadCSV(t.reader, body, header)
			return err
		}
		list, frame, err := listed(body)
		if err != nil {
			return err
		}
		if frame && !t.trained && !rowinput.OneText(t.reader) {
			if _, _, err := rowinput.BindKeys(t.reader, list[0], nil, true); err != nil {
				return &rowinput.RowError{Err: err}
			}
		}
		return fromList(list)(t)
	}
}

// fromList returns a function for readTable that parses JSON rows.
func fromList(list []json.RawMessage) func(*table) error {
	return func(t *table) (err error) {
		t.rows, err = t.reader.Objects(list)
		return err
	}
}

// fromTensors returns a function for readTable that parses the rows in the input tensors of an Open Inference
// Protocol request.
func fromTensors(in []serving.Tensor) func(*table) error {
	return func(t *table) (err error) {
		t.encoded = in
		if !t.reader.Encoded(in) {
			t.rows, err = t.reader.Tensors(in)
		}
		return err
	}
}

// askTable parses and runs an inference request. The callback read parses the request, whose
// length in bytes is size. The request is answered by the model version q.ReadFor or, during a canary rollout,
// possibly by the candidate version. askTable returns the request as parsed for the version that answered, and that
// version's outputs.
func (s *Server) askTable(ctx context.Context, q repository.Request, size int, read func(*table) error) (table, []serving.Tensor, error) {
	t, err := readTable(q.ReadFor, read)
	if err != nil {
		return t, nil, &serving.BadRequest{Err: err}
	}
	if t.trained && t.rows != nil { // a small sparse row can expand to megabytes, which count toward the memory limit
		more := min(max(t.reader.Bytes(t.rows.Len())-int64(size), 0), s.bodies.most/2)
		defer s.bodies.held.Add(-more)
		if s.bodies.held.Add(more) > s.bodies.most {
			return t, nil, errBodies
		}
	}
	var other table // a candidate has its own category indices and labels
	of := func(v *repository.Version) table {
		if v != nil && v == other.version {
			return other
		}
		return t
	}
	q.In = t.input()
	if t.trained {
		q.Reread = func(candidate *repository.Version) (in []serving.Tensor, err error) {
			if _, ok := candidate.Texts.(*rowinput.Reader); !ok {
				return nil, errors.New("the version does not accept tabular input")
			}
			if other, err = readTable(candidate, read); err != nil {
				return nil, err
			}
			return other.input(), nil
		}
		q.Unseen = func(v *repository.Version) []serving.Cell {
			if read := of(v); read.rows != nil {
				return read.rows.UnseenCells()
			}
			return nil
		}
	}
	by, outputs, err := s.ask(ctx, q)
	if err == nil {
		infoFrom(ctx).warnings = append(infoFrom(ctx).warnings, of(by).warnings()...)
	}
	return of(by), outputs, err
}

// warnings lists the ways in which the request may have been interpreted differently than the client intended.
func (t table) warnings() (list []string) {
	if t.rows != nil && rowinput.Warning(t.rows) != "" {
		list = append(list, rowinput.Warning(t.rows))
	}
	if !t.trained {
		if names := rowinput.Assumed(t.reader); names != nil {
			list = append(list, fmt.Sprintf("the model has no column names, so it takes the request's columns in this order: %.40q", names[:min(len(names), 20)]))
		}
		return list
	}
	if changed := t.version.About().Changed; changed != "" && (t.rows == nil || t.rows.Unnamed()) {
		list = append(list, "the request doesn't name its columns, and "+changed+": send the columns by name")
	}
	if t.rows != nil {
		for _, u := range t.rows.Unseen() {
			list = append(list, u.String())
		}
	} else if column := t.reader.Indexed(); column != "" {
		list = append(list, fmt.Sprintf(
			"column %q was read as indices into the categories of version %d, not as values: send an input for each column",
			column, t.version.Number))
	}
	return list
}

// predictions encodes the JSON response, with one prediction per row and any warnings.
func (t table) predictions(outputs []serving.Tensor, warnings []string) (out []byte, err error) {
	appendRow := rows.Append
	if t.trained {
		appendRow = t.reader.AppendJSON
	}
	out = []byte(`{"predictions":[`)
	for i := range outputs[0].Rows() {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = appendRow(out, outputs, i); err != nil {
			return nil, err
		}
	}
	out = append(out, ']')
	if warnings != nil {
		list, _ := json.Marshal(warnings) // marshaling strings cannot fail
		out = append(append(out, `,"warnings":`...), list...)
	}
	return append(out, '}'), nil
}

// lines encodes the CSV response, with one line per row.
func (t table) lines(csv *rows.CSV, outputs []serving.Tensor) (out []byte, err error) {
	if t.header {
		names := t.reader.Header(outputs)
		for i, name := range names {
			names[i] = csv.Quote(name)
		}
		out = []byte(strings.Join(names, ",") + "\n")
	}
	for i := range outputs[0].Rows() {
		if out, err = csv.Append(out, outputs, i); err != nil {
			return nil, err
		}
	}
	return out, nil
}

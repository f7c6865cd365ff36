package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// A table holds the parsed rows of a request to a tabular model. The parsing is specific to one version of the
// model.
type table struct {
	version *repository.Version
	reader  *tabular.Reader
	rows    *tabular.Rows    // nil if the request holds already encoded tensors
	encoded []serving.Tensor // the encoded tensors, in that case
	header  bool             // whether a CSV response has a header; false only if the request was CSV without one
}

func (t table) input() []serving.Tensor {
	if t.rows == nil {
		return t.encoded
	}
	return t.rows.Input(0, t.rows.Len(), nil)
}

// readTable parses a request for the tabular model version v. It calls read, which comes from fromBody or
// fromTensors, to fill in the rows.
func readTable(v *repository.Version, read func(*table) error) (t table, err error) {
	reader, ok := v.Texts.(*tabular.Reader)
	if !ok {
		return t, errors.New("the version does not accept tabular input")
	}
	t = table{version: v, reader: reader, header: true}
	err = read(&t)
	return t, err
}

// fromBody returns a function for readTable that parses the rows of a KServe V1 request body, in JSON or CSV.
func fromBody(body []byte, asked format) func(*table) error {
	return func(t *table) (err error) {
		if asked.media == inCSV.media {
			t.rows, t.header, err = t.reader.CSV(body)
			return err
		}
		list, err := listed(body)
		if err == nil {
			t.rows, err = t.reader.Objects(list)
		}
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

// askTable parses and runs an inference request for a tabular model. The callback read parses the request, whose
// length in bytes is size. The request is answered by the model version q.ReadFor or, during a canary rollout,
// possibly by the candidate version. askTable returns the request as parsed for the version that answered, and that
// version's outputs.
func (s *Server) askTable(ctx context.Context, q repository.Request, size int, read func(*table) error) (table, []serving.Tensor, error) {
	t, err := readTable(q.ReadFor, read)
	if err != nil {
		return t, nil, &serving.BadRequest{Err: err}
	}
	if t.rows != nil { // a small sparse row can expand to megabytes, which count toward the memory limit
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
	q.Reread = func(candidate *repository.Version) (in []serving.Tensor, err error) {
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
	by, outputs, err := s.ask(ctx, q)
	if err == nil {
		infoFrom(ctx).warnings = of(by).warnings()
	}
	return of(by), outputs, err
}

// warnings lists the ways in which the request may have been interpreted differently than the client intended.
func (t table) warnings() (list []string) {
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

// predictions encodes the JSON response, with one object per row and any warnings.
func (t table) predictions(outputs []serving.Tensor) (out []byte, err error) {
	out = []byte(`{"predictions":[`)
	for i := range outputs[0].Rows() {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = t.reader.AppendJSON(out, outputs, i); err != nil {
			return nil, err
		}
	}
	out = append(out, ']')
	if warnings := t.warnings(); warnings != nil {
		list, _ := json.Marshal(warnings) // marshaling strings cannot fail
		out = append(append(out, `,"warnings":`...), list...)
	}
	return append(out, '}'), nil
}

func (t table) lines(csv *rows.CSV, outputs []serving.Tensor) ([]byte, error) {
	out, err := lines(csv, outputs)
	if err != nil || !t.header {
		return out, err
	}
	names := t.reader.Header(outputs)
	for i, name := range names {
		names[i] = csv.Quote(name)
	}
	return append([]byte(strings.Join(names, ",")+"\n"), out...), nil
}

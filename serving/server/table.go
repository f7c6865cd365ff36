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

// table is a request to the model of a table, as one version reads it.
type table struct {
	version *repository.Version
	reader  *tabular.Reader
	rows    *tabular.Rows    // nil where the request has the model's own input
	encoded []serving.Tensor // that input
	header  bool             // the answer has one if it is CSV: all but requests of bare lines get it
}

func (t table) input() []serving.Tensor {
	if t.rows == nil {
		return t.encoded
	}
	return t.rows.Input(0, t.rows.Len(), nil)
}

// readTable has read fill in a table for a version.
func readTable(v *repository.Version, read func(*table) error) (t table, err error) {
	reader, ok := v.Texts.(*tabular.Reader)
	if !ok {
		return t, errors.New("the version takes no table")
	}
	t = table{version: v, reader: reader, header: true}
	err = read(&t)
	return t, err
}

// fromBody reads a request of the first protocol.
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

// fromTensors reads a request of the Open Inference Protocol.
func fromTensors(in []serving.Tensor) func(*table) error {
	return func(t *table) (err error) {
		t.encoded = in
		if !t.reader.Encoded(in) {
			t.rows, err = t.reader.Tensors(in)
		}
		return err
	}
}

// askTable has a request of this many bytes answered by q.ReadFor, or by a candidate in its place. It returns
// the request as the version that answered has read it.
func (s *Server) askTable(ctx context.Context, q repository.Request, size int, read func(*table) error) (table, []serving.Tensor, error) {
	t, err := readTable(q.ReadFor, read)
	if err != nil {
		return t, nil, &serving.BadRequest{Err: err}
	}
	if t.rows != nil { // a few bytes of a sparse row become megabytes, which count as the request's
		more := min(max(t.reader.Bytes(t.rows.Len())-int64(size), 0), s.bodies.most/2)
		defer s.bodies.held.Add(-more)
		if s.bodies.held.Add(more) > s.bodies.most {
			return t, nil, errBodies
		}
	}
	var other table // a candidate numbers its own categories, and has its own labels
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
		about(ctx).warnings = of(by).warnings()
	}
	return of(by), outputs, err
}

// warnings say where the answer may not be to what the client meant.
func (t table) warnings() (list []string) {
	if changed := t.version.About().Changed; changed != "" && (t.rows == nil || t.rows.Unnamed()) {
		list = append(list, "the request doesn't name its columns, and "+changed+": send the columns by name")
	}
	if t.rows != nil {
		for _, u := range t.rows.Unseen() {
			list = append(list, u.String())
		}
	} else if column := t.reader.Indexed(); column != "" {
		list = append(list, fmt.Sprintf("column %q was read as indices into the categories of version %d, not as values: send an input for each column", column, t.version.Number))
	}
	return list
}

// predictions is an object for each row, and the warnings.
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
		list, _ := json.Marshal(warnings) // strings always have a form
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

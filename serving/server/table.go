package server

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// table is a request of the first protocol to the model of a table. Its rows name their columns, and so
// does the answer.
type table struct {
	reader *tabular.Reader
	rows   *tabular.Rows
	header bool // the answer has one if it is CSV: all but requests of bare lines get it
}

// foretellTable has a version answer such a request, and returns how to write the answer.
func (s *Server) foretellTable(ctx context.Context, v *repository.Version, reader *tabular.Reader, body []byte, asked, answered format) ([]serving.Tensor, format, error) {
	t, err := readTable(reader, body, asked)
	if err != nil {
		return nil, answered, &serving.BadRequest{Err: err}
	}
	// A few bytes of a sparse row become megabytes, which count as the request's.
	more := min(max(reader.Bytes(t.rows.Len())-int64(len(body)), 0), s.bodies.most/2)
	defer s.bodies.held.Add(-more)
	if s.bodies.held.Add(more) > s.bodies.most {
		return nil, answered, errBodies
	}
	var other table // a candidate numbers its own categories, and has its own labels
	reread := func(candidate *repository.Version) (in []serving.Tensor, err error) {
		reader, ok := candidate.Texts.(*tabular.Reader)
		if !ok {
			return nil, errors.New("the version takes no table")
		}
		if other, err = readTable(reader, body, asked); err != nil {
			return nil, err
		}
		return other.rows.Input(0, other.rows.Len(), nil), nil
	}
	by, outputs, err := s.ask(ctx, repository.Request{Model: v.Model, In: t.rows.Input(0, t.rows.Len(), nil), ReadFor: v, Reread: reread})
	if by != v {
		t = other
	}
	if answered.write = t.predictions; answered.media == inCSV.media {
		answered.write = t.lines
	}
	return outputs, answered, err
}

// readTable reads the rows of a request for one version.
func readTable(reader *tabular.Reader, body []byte, asked format) (t table, err error) {
	t = table{reader: reader, header: true}
	if asked.media == inCSV.media {
		t.rows, t.header, err = reader.CSV(body)
		return t, err
	}
	list, err := listed(body)
	if err == nil {
		t.rows, err = reader.Objects(list)
	}
	return t, err
}

// predictions is an object for each row, and a warning for each column with unseen categories.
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
	var warnings []string
	for _, u := range t.rows.Unseen() {
		warnings = append(warnings, u.String())
	}
	if warnings != nil {
		list, _ := json.Marshal(warnings) // strings always have a form
		out = append(append(out, `,"warnings":`...), list...)
	}
	return append(out, '}'), nil
}

func (t table) lines(outputs []serving.Tensor) ([]byte, error) {
	out, err := lines(outputs)
	if err != nil || !t.header {
		return out, err
	}
	names := t.reader.Header(outputs)
	for i, name := range names {
		names[i] = rows.Quote(name)
	}
	return append([]byte(strings.Join(names, ",")+"\n"), out...), nil
}

package kept

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/repository"
)

// A batch holds the logged requests that will be written to one Parquet file of the prediction log.
type batch struct{ requests []request }

// A batchKey groups the logged requests that can share a file: those to one model version whose rows have the same
// columns.
type batchKey struct {
	version *repository.Version
	form    string
}

func keyOf(r request) batchKey {
	var form []byte
	for _, t := range slices.Concat(r.in, r.out) {
		form = strconv.AppendBool(append(form, t.Type...), width(t) == 1)
	}
	return batchKey{r.version, string(form)}
}

func (b *batch) rows() (n int) {
	for _, r := range b.requests {
		n += r.rows()
	}
	return n
}

// The indexes of the first columns in a Parquet file of logged rows. The model's outputs follow, and then its
// inputs.
const (
	idColumn = iota
	timeColumn
	versionColumn
	answerColumn
	ownColumns
)

// task describes a model's prediction task. It is stored in the metadata of each file of logged rows, so that
// labels can be joined after the model version has been unloaded.
type task struct {
	Inputs  int      `json:"inputs"` // number of input columns, which come last
	Target  string   `json:"target"` // name of the label column
	Classes []string `json:"classes,omitempty"`
	Kind    string   `json:"kind,omitempty"` // class or number; empty if predictions cannot be compared with labels

	Spelling bundle.Spelling `json:"spelling,omitzero"` // how the training files wrote the target
}

const (
	taskKey = "gorun.task"
	class   = "class"
	number  = "number"
)

// encode returns the batch's rows as the contents of a Parquet file, and the ID of each row.
func (b *batch) encode() (content []byte, ids []string, err error) {
	first := b.requests[0]
	var about bundle.Preprocessing
	if text := first.version.About().Preprocessing; len(text) > 0 {
		if err := json.Unmarshal(text, &about); err != nil {
			return nil, nil, err
		}
	}
	inputs, outputs := inputColumns(first.in, &about), tensorColumns(first.out)
	t, answer := task{Inputs: len(inputs), Target: "label"}, parquet.String()
	if about.Table != nil && about.Table.Target != "" {
		t.Target, t.Spelling = about.Table.Target, about.Table.Spellings[about.Table.Target]
	}
	chooser := predict.NewChooser(first.version.About().Labels, first.version.Queue.Outputs())
	if out := first.out; chooser != nil {
		t.Kind, t.Classes = class, chooser.Classes()
	} else if len(out) == 1 && width(out[0]) == 1 && numeric.IsFloat(out[0].Type) {
		t.Kind, answer = number, parquet.Leaf(parquet.DoubleType)
	}
	fields := []field{{"_id", parquet.String()}, {"_time", parquet.Timestamp(parquet.Microsecond)}, {"_version", parquet.Int(64)}, {"_answer", answer}}
	for _, c := range outputs {
		fields = append(fields, field{"_" + c.name, c.node})
	}
	for _, c := range inputs {
		fields = append(fields, c.field)
	}
	var file bytes.Buffer
	described, _ := json.Marshal(t) // marshaling strings and numbers cannot fail
	w := newWriter(&file, fields, parquet.KeyValueMetadata(taskKey, string(described)), withFormats(formatsOf(about.Table)))
	var row parquet.Row
	for _, r := range b.requests {
		chosen := make([]string, r.rows())
		if chooser != nil {
			if chosen, err = chooser.Choose(r.out); err != nil {
				return nil, nil, err
			}
		}
		in, out, unseen := cellsOf(r.in), cellsOf(r.out), r.unseen
		for i := range r.rows() {
			id := r.id
			if r.rows() > 1 {
				id = fmt.Sprintf("%s/%d", id, i)
			}
			ids = append(ids, id)
			answer := parquet.ValueOf(chosen[i])
			if t.Kind == number {
				answer = parquet.DoubleValue(numeric.At(r.out[0].Type, r.out[0].Data, i))
			}
			row = append(row[:0], parquet.ValueOf(id), parquet.Int64Value(r.time.UnixMicro()), parquet.Int64Value(int64(r.version.Number)), answer)
			for at := range row {
				row[at] = row[at].Level(0, 0, at)
			}
			for at, c := range outputs {
				row = c.append(row, ownColumns+at, out, i)
			}
			for at, c := range inputs {
				row = c.append(row, ownColumns+len(outputs)+at, in, i)
			}
			for ; len(unseen) > 0 && unseen[0].Row == i; unseen = unseen[1:] {
				if c := unseen[0]; c.Column < len(inputs) && inputs[c.Column].cell != nil { // tabular input has one value per column
					row[len(row)-len(inputs)+c.Column] = parquet.ValueOf(c.Text).Level(0, 1, ownColumns+len(outputs)+c.Column)
				}
			}
			if _, err := w.WriteRows([]parquet.Row{row}); err != nil {
				return nil, nil, err
			}
		}
	}
	err = w.Close()
	return file.Bytes(), ids, err
}

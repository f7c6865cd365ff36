package kept

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
)

// A receipt is the response to an upload of ground-truth labels. It counts the labels by whether they were joined
// with a logged row.
type receipt struct {
	Joined   int      `json:"joined"`
	Unknown  int      `json:"unknown"`  // no logged row has the ID
	Repeated int      `json:"repeated"` // the row already has a label, which is kept
	Invalid  int      `json:"invalid"`  // the label is not a possible output of the model
	Warnings []string `json:"warnings,omitempty"`
}

// count records that an uploaded label could not be joined with the logged row that has the given ID. kind points
// to r's counter for that cause. The first few labels per cause also add a warning with the reason, why.
func (r *receipt) count(kind *int, id, why string) {
	const told = 3
	*kind++
	if *kind <= told {
		r.Warnings = append(r.Warnings, fmt.Sprintf("id %.80q: %s", id, why))
	}
}

// Label joins the labels in a JSON or CSV request body with a model's logged rows. It returns a JSON report of how
// many labels were joined and why others were not. Joined labels are on disk when Label returns, and it is safe to
// repeat a request.
func (k *Keeper) Label(ctx context.Context, model string, body []byte, csv bool) ([]byte, error) {
	parse := parseJSON
	if csv {
		parse = parseCSV
	}
	labels, err := parse(body)
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	var r receipt
	done := make(chan error, 1)
	select {
	case k.joins <- func() { done <- k.join(model, labels, &r) }:
	case <-k.ended:
		return nil, errors.New("the server is shutting down")
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	select {
	case err = <-done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%d labels were joined, but not all: %w: send them again", r.Joined, err)
	}
	return json.Marshal(r)
}

func (k *Keeper) join(model string, labels []label, r *receipt) (err error) {
	find := func(id string) (place, bool) {
		p, ok := k.folder.index[k.folder.key(model, id)]
		if request, first := strings.CutSuffix(id, "/0"); !ok && first { // the request had only one row
			p, ok = k.folder.index[k.folder.key(model, request)]
		}
		return p, ok
	}
	k.flush()
	k.folder.scan()
	wanted := make(map[*entry]map[int32]label)
	for _, l := range labels {
		p, known := find(l.id)
		_, twice := wanted[p.in][p.row]
		switch {
		case !known:
			r.count(&r.Unknown, l.id, "no logged row has this id; the rows of a multi-row request are ID/0, ID/1 and so on")
		case p.labelled || twice:
			r.count(&r.Repeated, l.id, "the row already has a label, which is kept")
		case wanted[p.in] == nil:
			wanted[p.in] = map[int32]label{p.row: l}
		default:
			wanted[p.in][p.row] = l
		}
	}
	for _, e := range slices.SortedFunc(maps.Keys(wanted), func(a, b *entry) int { return a.oldest.Compare(b.oldest) }) {
		if failed := read(k.folder.path(e.file), func(f *parquet.File) error { return k.joinFile(e, f, wanted[e], r) }); failed != nil {
			err = fmt.Errorf("rows of %s: %w", e.name, failed)
		}
	}
	k.trim(0)
	for outcome, n := range map[string]int{"joined": r.Joined, "unknown": r.Unknown, "repeated": r.Repeated, "invalid": r.Invalid} {
		k.labels.WithLabelValues(model, outcome).Add(float64(n))
	}
	return err
}

// joinFile joins labels, keyed by row index, with the rows of the prediction log file f. It writes the labeled rows
// to new files, and updates r and the live quality metrics.
func (k *Keeper) joinFile(e *entry, f *parquet.File, labels map[int32]label, r *receipt) error {
	var t task
	described, _ := f.Lookup(taskKey)
	if err := json.Unmarshal([]byte(described), &t); err != nil {
		return errors.New("not a prediction log file")
	}
	var fields []field
	for _, c := range f.Schema().Fields() {
		fields = append(fields, field{c.Name(), c})
	}
	inputs, answer := len(fields)-t.Inputs, fields[answerColumn].node
	var labelled, facts bytes.Buffer
	formats, _ := f.Lookup(text.FormatsKey)
	rows := newWriter(&labelled, slices.Concat(fields[inputs:], []field{{t.Target, answer}}), withFormats(formats))
	about := newWriter(&facts, slices.Concat(fields[:ownColumns], []field{{"label", answer}}))
	var (
		ids     []string
		scores  []float64
		version int64
		out     parquet.Row
	)
	at := int32(-1)
	err := eachRow(f, func(row parquet.Row) error {
		at++
		l, ok := labels[at]
		if !ok {
			return nil
		}
		value, score, err := t.judge(l.value, row[answerColumn])
		if err != nil {
			r.count(&r.Invalid, l.id, err.Error())
			return nil
		}
		ids, scores, version = append(ids, string(row[idColumn].ByteArray())), append(scores, score), row[versionColumn].Int64()
		out = out[:0]
		for _, v := range row {
			if v.Column() >= inputs {
				out = append(out, v.Level(v.RepetitionLevel(), v.DefinitionLevel(), v.Column()-inputs))
			}
		}
		if _, err := rows.WriteRows([]parquet.Row{append(out, value.Level(0, 0, t.Inputs))}); err != nil {
			return err
		}
		_, err = about.WriteRows([]parquet.Row{append(row[:ownColumns:ownColumns], value.Level(0, 0, ownColumns))})
		return err
	})
	if err = errors.Join(err, rows.Close(), about.Close()); err != nil || len(ids) == 0 {
		return err
	}
	if err := k.folder.addLabels(e, labelled.Bytes(), facts.Bytes(), ids); err != nil {
		return err
	}
	r.Joined += len(ids)
	k.score(e.model, strconv.FormatInt(version, 10), t.Kind, scores)
	return nil
}

// judge compares a ground-truth label with the logged prediction, answer. It returns the label as a Parquet value,
// and a score: 1 for the correct class and 0 otherwise, or the absolute error for a regression.
func (t task) judge(label string, answer parquet.Value) (value parquet.Value, score float64, err error) {
	switch {
	case label == "":
		return value, 0, errors.New("the label is empty")
	case t.Kind == number:
		x, err := t.number(label)
		if err != nil {
			return value, 0, err
		}
		return parquet.DoubleValue(x), math.Abs(x - answer.Double()), nil
	case len(t.Classes) > 0 && !slices.Contains(t.Classes, label):
		at := slices.IndexFunc(t.Classes, func(name string) bool { return alike(name, label) })
		if at < 0 {
			return value, 0, fmt.Errorf("the label %.40q is not one of the model's classes, which are named like %q", label, t.Classes[0])
		}
		label = t.Classes[at]
	}
	if label == string(answer.ByteArray()) {
		score = 1
	}
	return parquet.ValueOf(label), score, nil
}

// number parses a label that is a plain number or is formatted like the training targets.
func (t task) number(label string) (float64, error) {
	v, signs, err := text.Format{Spelling: text.Spelling(t.Spelling)}.Read(label)
	x, notPlain := strconv.ParseFloat(label, 64)
	switch {
	case errors.Is(err, text.ErrKind) || math.IsNaN(float64(v)) || math.IsInf(float64(v), 0):
		return 0, fmt.Errorf("the label %.40q is not a number, but the model predicts numbers", label)
	case notPlain != nil || t.Spelling.Unit == "%":
		return float64(v), err
	case signs&text.PointOrThousands != 0 && t.Spelling.Decimal == ",": // it may have been a JSON number
		return 0, fmt.Errorf("the label %.40q is ambiguous, since the point may separate thousands or decimals: "+
			"write it without a point, or with a fourth decimal", label)
	}
	return x, nil
}

// alike reports whether two strings represent the same number or boolean, such as 7 and 7.0.
func alike(a, b string) bool {
	if x, err := strconv.ParseFloat(a, 64); err == nil {
		y, err := strconv.ParseFloat(b, 64)
		return err == nil && x == y
	}
	x, is := text.Truth(a)
	y, too := text.Truth(b)
	return is && too && x == y
}

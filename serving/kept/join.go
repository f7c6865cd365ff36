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

// receipt says what became of the labels of a request.
type receipt struct {
	Joined   int      `json:"joined"`
	Unknown  int      `json:"unknown"`  // no kept row has the id
	Repeated int      `json:"repeated"` // the row has a label, which stays
	Invalid  int      `json:"invalid"`  // the model can't answer so
	Warnings []string `json:"warnings,omitempty"`
}

// count counts a label that joins no row, and tells of the first ones of its kind.
func (r *receipt) count(kind *int, id, why string) {
	const told = 3
	*kind++
	if *kind <= told {
		r.Warnings = append(r.Warnings, fmt.Sprintf("id %.80q: %s", id, why))
	}
}

// Label joins the labels of a request, in JSON or CSV, with the rows of a model. It returns, as JSON, how
// many were joined and why others were not. What it has joined is on the disk, so a request may be repeated.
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
		if request, first := strings.CutSuffix(id, "/0"); !ok && first { // it had only this row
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
			r.count(&r.Unknown, l.id, "no kept row has it; those of a request with several are ID/0, ID/1 and so on")
		case p.labelled || twice:
			r.count(&r.Repeated, l.id, "the row has a label already, which stays")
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

// joinFile writes the rows of one file that have got labels.
func (k *Keeper) joinFile(e *entry, f *parquet.File, labels map[int32]label, r *receipt) error {
	var t task
	described, _ := f.Lookup(taskKey)
	if err := json.Unmarshal([]byte(described), &t); err != nil {
		return errors.New("is no file of kept rows")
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

// judge returns a label as it is stored, and the score of an answer: 1 for the right class, or the
// distance from the right number.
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
			return value, 0, fmt.Errorf("the label %.40q is none of the model's classes, which are named like %q", label, t.Classes[0])
		}
		label = t.Classes[at]
	}
	if label == string(answer.ByteArray()) {
		score = 1
	}
	return parquet.ValueOf(label), score, nil
}

// number reads a label that is a plain number, or spelled as training's targets were.
func (t task) number(label string) (float64, error) {
	v, signs, err := text.Format{Spelling: text.Spelling(t.Spelling)}.Read(label)
	x, notPlain := strconv.ParseFloat(label, 64)
	switch {
	case errors.Is(err, text.ErrKind) || math.IsNaN(float64(v)) || math.IsInf(float64(v), 0):
		return 0, fmt.Errorf("the label %.40q is no number, and the model answers numbers", label)
	case notPlain != nil || t.Spelling.Unit == "%":
		return float64(v), err
	case signs&text.PointOrThousands != 0 && t.Spelling.Decimal == ",": // it may have been a number of JSON
		return 0, fmt.Errorf("the label %.40q may be thousands or a fraction: write it without a point, or with a fourth decimal", label)
	}
	return x, nil
}

// alike says whether two texts spell one number or one boolean, as 7 and 7.0 do.
func alike(a, b string) bool {
	if x, err := strconv.ParseFloat(a, 64); err == nil {
		y, err := strconv.ParseFloat(b, 64)
		return err == nil && x == y
	}
	x, is := text.Truth(a)
	y, too := text.Truth(b)
	return is && too && x == y
}

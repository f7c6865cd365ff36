package learn

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
)

// The name and producer fields of a saved ONNX graph. They omit the bundle's name, so that equal models produce
// equal files.
const graphName, producer = "table", "gorun learn"

// Check returns an error if Save would reject dir, because its name is not a valid model name or it contains
// something other than a bundle. Call it before training. dir may be an object store URL.
func Check(dir string) error {
	if err := bundle.CheckName(dir); err != nil {
		return worker.BadInput(err)
	}
	return worker.BadInput(bundle.CheckFolder(dir))
}

// Save adds a version to the bundle dir, creating the bundle if necessary. t is the table as it was opened, and
// chain lists every model that was applied to it, in order: for example an encoder, a PCA and trees. The bundle
// accepts t's columns by name, and applies the last model's Link to produce predictions. If the bundle's newest
// version has the same columns in a different order, the new version keeps that order.
//
// Save is collective, and only rank 0 writes. If the job calls Save again after a failure or resize, no second
// version is added.
func Save(s *worker.Session, dir string, t *table.Table, chain ...Model) error {
	return SaveValidated(s, dir, t, t, nil, chain...)
}

// SaveValidated is like Save, for models that were trained on the table train and have never seen the validation
// table held, which may be nil. Both tables must have t's columns: either they come from t.Split, or train is t and
// held is a separate file.
//
// The drift baseline then includes predictions for the validation rows. The server needs these to monitor an
// overfitted model, whose predictions for training rows are not typical.
func SaveValidated(s *worker.Session, dir string, t, train, held *table.Table, chain ...Model) error {
	from, err := collect(s, t, train, held)
	if err != nil || s.Rank() != 0 {
		return err
	}
	before := newestColumns(dir)
	v, err := version(t, from, chain, before)
	if err != nil {
		return worker.BadInput(fmt.Errorf("saving the model: %w", err))
	}
	reportColumns(s, dir, before, t.Columns(), v.Preprocessing.Columns)
	return export.Finished(s, dir, v)
}

// version builds a new bundle version from a pipeline of models, in which each feeds the next. The version holds
// the ONNX graph, preprocessing, metrics and drift baseline. The argument before lists the input columns of the
// bundle's newest existing version.
func version(t *table.Table, from *samples, chain []Model, before []string) (v bundle.Version, err error) {
	columns := t.Columns()
	scores, err := join(len(columns), chain)
	if order := orderOf(columns, before); err == nil && order != nil && !t.Sparse() {
		columns, from = reordered(order, columns), from.reordered(order)
		scores, err = join(len(columns), append([]Model{order}, chain...))
	}
	if err != nil {
		return v, err
	}
	link, p := chain[len(chain)-1].Link(), preprocessing(columns, t.Sparse())
	target, targeted := t.Target()
	if targeted && link != Nearest {
		p.Table.Target = target.Name
		spelled(p.Table, target)
	}
	if link == Logistic || link == Softmax {
		if p.Labels = target.Categories; p.Labels == nil { // the target was read as numbers
			for class := range max(2, widthOf(scores.Outputs)) {
				p.Labels = append(p.Labels, strconv.Itoa(class))
			}
		}
	}
	m, err := linked(scores, link, p.Labels, targeted)
	if err != nil {
		return v, err
	}
	m.Name, m.Producer = graphName, producer
	if !slices.ContainsFunc(columns, func(c table.Column) bool { return c.Missing > 0 }) {
		if p.Table.Complete, err = needsAll(scores); err != nil {
			return v, err
		}
	}
	v = bundle.Version{Model: m, Preprocessing: p, Metrics: metrics(chain), Provenance: map[string]string{"data": t.ID(), "samples": strconv.Itoa(t.Rows())}}
	if !p.Table.Complete {
		from.forgetUnique()
	}
	v.Baseline, err = driftBaseline(m, from, p)
	return v, err
}

// preprocessing returns the bundle's description of how the server converts the cells of a request to the input of
// a model with these columns.
func preprocessing(columns []table.Column, sparse bool) *bundle.Preprocessing {
	p := &bundle.Preprocessing{Table: &bundle.Table{Sparse: sparse, Categories: make(map[string][]string), Kinds: make(map[string]string)}}
	if p.Table.Numbered = numbered(columns); sparse && p.Table.Numbered != nil {
		return p
	}
	p.Table.Numbered = nil
	for _, c := range columns {
		p.Columns = append(p.Columns, c.Name)
		spelled(p.Table, c)
		if c.Categories != nil {
			p.Table.Categories[c.Name] = c.Categories
		} else if c.Kind != table.Number {
			p.Table.Kinds[c.Name] = string(c.Kind)
		}
	}
	return p
}

// spelled records in t the number or date format that column c had in the training files, and whether c allows
// infinite values, so that the server parses requests the same way.
func spelled(t *bundle.Table, c table.Column) {
	t.Infinite = t.Infinite || c.Infinite
	if spelling := bundle.Spelling(c.Spelling); spelling != (bundle.Spelling{}) {
		if t.Spellings == nil {
			t.Spellings = make(map[string]bundle.Spelling)
		}
		t.Spellings[c.Name] = spelling
	}
}

// numbered returns a compact description of the columns if all are numeric and their names are a prefix plus
// consecutive numbers. Otherwise it returns nil.
func numbered(columns []table.Column) *bundle.Numbered {
	prefix := strings.TrimRight(columns[0].Name, "0123456789")
	from, _ := strconv.Atoi(columns[0].Name[len(prefix):]) // a name without a number fails the check below
	for i, c := range columns {
		if c.Categories != nil || c.Kind != table.Number || c.Name != prefix+strconv.Itoa(from+i) {
			return nil
		}
	}
	return &bundle.Numbered{Prefix: prefix, From: from, Count: len(columns)}
}

// metrics merges the metrics of all models, omitting NaN and infinities, which JSON cannot represent. Later models
// override earlier ones.
func metrics(chain []Model) map[string]float64 {
	all := make(map[string]float64)
	for _, m := range chain {
		for name, v := range m.Metrics() {
			if !math.IsNaN(v) && !math.IsInf(v, 0) {
				all[name] = v
			}
		}
	}
	return all
}

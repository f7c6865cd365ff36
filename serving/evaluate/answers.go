package evaluate

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// answers holds the prediction for each row, from a model's first output: either class names or numbers.
type answers struct {
	metric  Metric
	names   []string
	numbers []float64 // regression values or class indices; NaN for no prediction
	classes int       // number of classes; 0 if the output does not reveal it
	unseen  []*tabular.Unseen
	notes   []string

	probabilities []float32 // (rows, classes); too short if a batch had none
	width         int       // number of classes in probabilities
}

// answers runs a model on the test rows. A tabular model parses them with its own columns and categories.
func (s *Set) answers(ctx context.Context, run serving.Engine, p *bundle.Preprocessing) (*answers, error) {
	a, labels := &answers{}, cmp.Or(p, &bundle.Preprocessing{}).Labels
	chooser := predict.NewChooser(labels, run.Outputs())
	ask := func(in []serving.Tensor) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		out, err := run.Run(in)
		if err != nil {
			return err
		}
		if chooser != nil {
			a.probabilities, a.width = append(a.probabilities, chooser.Probabilities(out)...), len(chooser.Classes())
		}
		return a.add(out[0])
	}
	if p != nil && p.Table != nil {
		var err error
		a.unseen, a.notes, err = predict.CellsAndNotes(s.Test, s.Columns, p, run.Inputs(), func(reader *tabular.Reader, rows *tabular.Rows) (err error) {
			var in []serving.Tensor
			for at, batch := 0, reader.Batch(256); at < rows.Len() && err == nil; at += batch {
				in = rows.Input(at, min(at+batch, rows.Len()), in)
				err = ask(in)
			}
			return err
		})
		return a, err
	}
	run, batches, err := predict.RowsFor(s.Test, s.Columns, run, p)
	for i := 0; err == nil && i < len(batches); i++ {
		err = ask(batches[i])
	}
	return a, err
}

// add records the predictions of a batch. A string or an integer is a class, several floats are class scores, and a
// single float is a regression value.
func (a *answers) add(out serving.Tensor) error {
	width := 1
	if len(out.Shape) == 2 {
		width = out.Shape[1]
	}
	a.metric = Accuracy
	switch flat := len(out.Shape) == 1 || len(out.Shape) == 2; {
	case flat && width == 1 && out.Type == serving.BYTES:
		names, err := serving.Strings(out.Data)
		a.names = append(a.names, names...)
		return err
	case flat && width == 1 && out.Type == serving.INT64:
		for cell := range slices.Chunk(out.Data, 8) {
			a.numbers = append(a.numbers, float64(int64(binary.LittleEndian.Uint64(cell))))
		}
	case flat && width == 1 && out.Type == serving.FP32:
		a.metric = RMSE
		for cell := range slices.Chunk(out.Data, 4) {
			a.numbers = append(a.numbers, number(cell))
		}
	case flat && width > 1 && out.Type == serving.FP32:
		a.classes = width
		for row := range slices.Chunk(out.Data, 4*width) {
			a.numbers = append(a.numbers, largest(row))
		}
	default:
		return fmt.Errorf("its output %s is %s of shape %v: only a class, class scores, or one number per row can be tested", out.Name, out.Type, out.Shape)
	}
	return nil
}

func number(cell []byte) float64 {
	return float64(math.Float32frombits(binary.LittleEndian.Uint32(cell)))
}

// largest returns the index of a row's largest value, or NaN if the row contains a NaN.
func largest(row []byte) float64 {
	best := 0
	for at := 0; at < len(row); at += 4 {
		if x := number(row[at:]); math.IsNaN(x) {
			return x
		} else if x > number(row[best:]) {
			best = at
		}
	}
	return float64(best / 4)
}

// compare scores the predictions a against the test set's labels, row by row.
func (s *Set) compare(a *answers, p *bundle.Preprocessing) (Scores, error) {
	path, column := cmp.Or(s.Labels, s.Test), s.LabelColumn
	if p.Table != nil {
		column = cmp.Or(column, p.Table.Target)
	}
	if s.Labels == "" && column == "" {
		return Scores{}, fmt.Errorf("there are no labels for %s: give --labels FILE, or --label-column NAME", s.Test)
	}
	want, err := a.truth(path, column, p)
	if errors.As(err, new(*tabular.AbsentError)) && s.Labels != "" && s.LabelColumn == "" {
		column = "" // the only column of a labels file may have any name
		want, err = a.truth(path, column, p)
	}
	if errors.As(err, new(*tabular.AbsentError)) {
		err = fmt.Errorf("%s has no column %q: name the label column with --label-column, or the labels file with --labels", path, column)
	}
	if err != nil {
		return Scores{}, err
	}
	if len(want) != len(a.numbers) {
		return Scores{}, fmt.Errorf("%s has %d labels, and %s has %d rows: want one label per row", path, len(want), s.Test, len(a.numbers))
	}
	scores := Scores{Metric: a.metric, Rows: make([]float64, len(want)), Unseen: a.unseen, Notes: a.notes}
	if a.metric == RMSE && (p.Table == nil || p.Table.Spellings[p.Table.Target].Unit != tablefile.Seconds) {
		scores.StoredLabels = predict.DurationColumn(path, column) != ""
	}
	if scores.classes = a.trueClasses(want, p.Labels); scores.classes != nil {
		scores.probabilities = a.probabilities
		for i, x := range a.probabilities {
			if x != x { // a missing prediction counts as wrong
				a.probabilities[i] = 0
			}
		}
	}
	for row, got := range a.numbers {
		switch label := want[row]; {
		case a.metric == RMSE && !finite(label):
			return Scores{}, fmt.Errorf("%s, row %d has no label: add one, or leave the row out", path, row+1)
		case a.metric == RMSE && !finite(got):
			return Scores{}, fmt.Errorf("it predicts %v for row %d of %s", got, row+1, s.Test)
		case a.metric == RMSE:
			scores.Rows[row] = (got - label) * (got - label)
		case got == label:
			scores.Rows[row] = 1
		}
	}
	return scores, nil
}

// trueClasses returns, for each test row, the column of a.probabilities that belongs to the row's true class, or -1
// if the model has no such class. want holds the rows' ground-truth labels, and labels holds the model's class
// names. It returns nil if the model has no probabilities, or if they cannot be matched to classes.
func (a *answers) trueClasses(want []float64, labels []string) (classes []int) {
	if a.metric != Accuracy || a.width == 0 || len(a.probabilities) != a.width*len(want) ||
		a.names != nil && len(labels) == 0 || a.classes > 0 && a.classes != a.width {
		return nil
	}
	if a.names == nil && a.classes == 0 { // the model outputs integers, which may be class names
		if places := classIndices(want, labels); places != nil {
			want = places
		}
	}
	for _, label := range want {
		class := -1
		if label >= 0 && label < float64(a.width) {
			class = int(label)
		}
		classes = append(classes, class)
	}
	return classes
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// truth reads the ground-truth labels from a column of the file at path, as numbers. It also converts the predicted
// class names in a to numbers. A name that is not a class of the model becomes NaN, which equals no prediction.
func (a *answers) truth(path, column string, p *bundle.Preprocessing) ([]float64, error) {
	labels, table := p.Labels, cmp.Or(p.Table, &bundle.Table{})
	if a.names == nil {
		want, err := predict.Targets(path, column, table.Spellings[table.Target])
		if err == nil && a.metric == Accuracy {
			if places := classIndices(want, labels); places != nil && len(labels) == a.classes {
				return places, nil
			}
			return want, a.checkClasses(path, want)
		}
		if err == nil || a.metric == RMSE || len(labels) == 0 {
			return want, err
		}
	}
	if len(labels) == 0 {
		labels = slices.Compact(slices.Sorted(slices.Values(a.names)))
	}
	places := make(map[string]int, len(labels))
	for i, label := range labels {
		places[label] = i
	}
	numbered := func(names []string) (numbers []float64) {
		for _, name := range names {
			class := math.NaN()
			if i, ok := places[name]; ok {
				class = float64(i)
			}
			numbers = append(numbers, class)
		}
		return numbers
	}
	if a.names != nil {
		a.numbers = numbered(a.names)
	}
	var names []string
	var err error
	if column == "" {
		if names, err = predict.Column(path, ""); err != nil {
			err = fmt.Errorf("%w, or name the label column with --label-column", err)
		}
	} else {
		names, err = predict.Labels(path, column, labels)
	}
	want := numbered(names)
	if err == nil && !slices.ContainsFunc(want, finite) {
		err = fmt.Errorf("no label in %s is a class of the model, such as %.40q: name the right column with --label-column", path, labels[0])
	}
	return want, err
}

// classIndices treats numbers as class names, such as ratings from 1 to 5, and returns their indices in labels. It
// returns nil unless every number is a class name.
func classIndices(numbers []float64, labels []string) (places []float64) {
	named := make(map[float64]int)
	for place, label := range labels {
		if x, err := strconv.ParseFloat(label, 32); err == nil { // same precision as the numbers were read with
			named[x] = place
		}
	}
	for _, x := range numbers {
		place, ok := named[x]
		if !ok {
			return nil
		}
		places = append(places, float64(place))
	}
	return places
}

// checkClasses returns an error for labels that the model could never predict.
func (a *answers) checkClasses(path string, labels []float64) error {
	for row, label := range labels {
		if label != math.Trunc(label) {
			return fmt.Errorf("%s, row %d: %v is not a class: want an integer", path, row+1, float32(label))
		}
		if a.classes > 0 && (label < 0 || label >= float64(a.classes)) {
			return fmt.Errorf("%s, row %d: %v is not a class of the model: want 0 to %d", path, row+1, label, a.classes-1)
		}
	}
	return nil
}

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

	"github.com/gorun-ml/gorun/internal/tablefile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// answers are what a model's first output makes of each row: names of classes, or numbers.
type answers struct {
	metric  Metric
	names   []string
	numbers []float64 // a regression's values, or classes; NaN for no answer
	classes int       // how many the model tells apart; 0 where its output doesn't say
	unseen  []*tabular.Unseen
	notes   []string

	probabilities []float32 // (rows, classes); too short if a batch had none
	width         int       // the classes of probabilities
}

// answers runs a model on the rows. The model of a table reads them by its own columns and categories.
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

// add takes a batch's answers: a name or a whole number is a class, several numbers are the scores of
// classes, and one number is a regression's value.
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
		return fmt.Errorf("its output %s is %s of shape %v: only a class, scores of classes, or one number a row can be tested", out.Name, out.Type, out.Shape)
	}
	return nil
}

func number(cell []byte) float64 {
	return float64(math.Float32frombits(binary.LittleEndian.Uint32(cell)))
}

// largest is the place of a row's largest number. A row with a NaN has none.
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

// compare scores answers against the labels.
func (s *Set) compare(a *answers, p *bundle.Preprocessing) (Scores, error) {
	path, column := cmp.Or(s.Labels, s.Test), s.LabelColumn
	if p.Table != nil {
		column = cmp.Or(column, p.Table.Target)
	}
	if s.Labels == "" && column == "" {
		return Scores{}, fmt.Errorf("nothing says what is right for the rows of %s: give --labels FILE, or --label-column NAME", s.Test)
	}
	want, err := a.truth(path, column, p)
	if errors.As(err, new(*tabular.AbsentError)) && s.Labels != "" && s.LabelColumn == "" {
		column = "" // a file of labels may call its only column anything
		want, err = a.truth(path, column, p)
	}
	if errors.As(err, new(*tabular.AbsentError)) {
		err = fmt.Errorf("%s has no column %q: name that of the labels with --label-column, or their file with --labels", path, column)
	}
	if err != nil {
		return Scores{}, err
	}
	if len(want) != len(a.numbers) {
		return Scores{}, fmt.Errorf("%s has %d labels, and %s has %d rows: want a label for each", path, len(want), s.Test, len(a.numbers))
	}
	scores := Scores{Metric: a.metric, Rows: make([]float64, len(want)), Unseen: a.unseen, Notes: a.notes}
	if a.metric == RMSE && (p.Table == nil || p.Table.Spellings[p.Table.Target].Unit != tablefile.Seconds) {
		scores.StoredLabels = predict.DurationColumn(path, column) != ""
	}
	if scores.classes = a.trueClasses(want, p.Labels); scores.classes != nil {
		scores.probabilities = a.probabilities
		for i, x := range a.probabilities {
			if x != x { // no answer is a wrong one
				a.probabilities[i] = 0
			}
		}
	}
	for row, got := range a.numbers {
		switch label := want[row]; {
		case a.metric == RMSE && !finite(label):
			return Scores{}, fmt.Errorf("%s, row %d has no label: add one, or leave the row out", path, row+1)
		case a.metric == RMSE && !finite(got):
			return Scores{}, fmt.Errorf("it answers %v for row %d of %s", got, row+1, s.Test)
		case a.metric == RMSE:
			scores.Rows[row] = (got - label) * (got - label)
		case got == label:
			scores.Rows[row] = 1
		}
	}
	return scores, nil
}

// trueClasses returns the column of a.probabilities that each label stands for, or -1. It returns nil if the
// model has no probabilities, or nothing says which class they belong to.
func (a *answers) trueClasses(want []float64, labels []string) (classes []int) {
	if a.metric != Accuracy || a.width == 0 || len(a.probabilities) != a.width*len(want) ||
		a.names != nil && len(labels) == 0 || a.classes > 0 && a.classes != a.width {
		return nil
	}
	if a.names == nil && a.classes == 0 { // the model answers whole numbers, which may be the classes' names
		if places := placesOf(want, labels); places != nil {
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

// truth reads the labels as numbers, and turns answers that are names into numbers too. A name that the
// model doesn't know is NaN, which no answer equals.
func (a *answers) truth(path, column string, p *bundle.Preprocessing) ([]float64, error) {
	labels, table := p.Labels, cmp.Or(p.Table, &bundle.Table{})
	if a.names == nil {
		want, err := predict.Targets(path, column, table.Spellings[table.Target])
		if err == nil && a.metric == Accuracy {
			if places := placesOf(want, labels); places != nil && len(labels) == a.classes {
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
			err = fmt.Errorf("%w, or name that of the labels with --label-column", err)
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

// placesOf takes numbers for the names of classes, as those of 1 to 5 stars are. It is nil unless each is one.
func placesOf(numbers []float64, labels []string) (places []float64) {
	named := make(map[float64]int)
	for place, label := range labels {
		if x, err := strconv.ParseFloat(label, 32); err == nil { // as precise as the numbers were read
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

// checkClasses refuses labels that the model could never answer.
func (a *answers) checkClasses(path string, labels []float64) error {
	for row, label := range labels {
		if label != math.Trunc(label) {
			return fmt.Errorf("%s, row %d: %v is no class: want a whole number", path, row+1, float32(label))
		}
		if a.classes > 0 && (label < 0 || label >= float64(a.classes)) {
			return fmt.Errorf("%s, row %d: %v is no class of the model: want 0 to %d", path, row+1, label, a.classes-1)
		}
	}
	return nil
}

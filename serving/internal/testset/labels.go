package testset

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// A NoLabelsError reports that the test set has no label column.
type NoLabelsError struct{ error }

// Targets returns the true value of each row for a regression, and the file and column that hold them.
func (s *Set) Targets(rows int) (want []float64, path, column string, err error) {
	want, err = readLabels(s, rows, func(file, name string) ([]float64, error) {
		path, column = file, name
		return s.numbers(file, name)
	})
	if row := slices.IndexFunc(want, func(x float64) bool { return x-x != 0 }); err == nil && row >= 0 {
		err = fmt.Errorf("%s, row %d has no label: add one, or leave the row out", path, row+1)
	}
	return want, path, column, err
}

// Classes returns the true class of each row, for the classifier that made the predictions p.
func (s *Set) Classes(p *Predictions) ([]answer.Class, error) {
	d, classes := p.Decoder, slices.Clone(p.Decoder.Classes)
	for _, c := range p.Classes {
		if c.Index < 0 && c != answer.None && !slices.Contains(classes, c.Name) {
			classes = append(classes, c.Name)
		}
	}
	return readLabels(s, len(p.Classes), func(path, column string) ([]answer.Class, error) {
		numbers, notNumbers := s.numbers(path, column)
		inexact := func(x float64) bool { return math.Abs(x) >= 1<<24 } // numbers are read as float32
		numbered := notNumbers == nil && (s.Prepared.Table == nil || d.Label < 0) && !slices.ContainsFunc(numbers, inexact)
		known := func(c answer.Class) bool { return c.Index >= 0 || slices.Contains(classes, c.Name) }
		var want []answer.Class
		var err error
		if numbered {
			want, err = byNumber(path, numbers, d)
		} else {
			want, err = byName(path, column, classes, d, classes)
		}
		if err == nil && !slices.ContainsFunc(want, known) && slices.Equal(classes, []string{"0", "1"}) {
			want, err = byName(path, column, []string{"false", "true"}, d, classes) // scikit-learn exports booleans as integers
		}
		if err == nil && len(classes) > 0 && !slices.ContainsFunc(want, known) {
			err = fmt.Errorf("no label in %s is a class of the model, such as %.40q: name the right column with --label-column", path, classes[0])
		}
		return want, err
	})
}

// readLabels finds the label column, calls read for it, and checks that there is a label for each of the rows.
func readLabels[T any](s *Set, rows int, read func(path, column string) ([]T, error)) ([]T, error) {
	path, column := cmp.Or(s.Labels, s.Test), cmp.Or(s.LabelColumn, s.table().Target)
	if s.Labels == "" && column == "" {
		return nil, NoLabelsError{fmt.Errorf("there are no labels for %s: give --labels FILE, or --label-column NAME", s.Test)}
	}
	labels, err := read(path, column)
	if errors.As(err, new(*tabular.AbsentError)) && s.Labels != "" && s.LabelColumn == "" {
		labels, err = read(path, "") // the only column of a labels file may have any name
	}
	switch {
	case errors.As(err, new(*tabular.AbsentError)):
		err = NoLabelsError{fmt.Errorf("%s has no column %q: name the label column with --label-column, or the labels file with --labels", path, column)}
	case err == nil && len(labels) != rows:
		err = fmt.Errorf("%s has %d labels, and %s has %d rows: want one label per row", path, len(labels), s.Test, rows)
	}
	return labels, err
}

func (s *Set) table() *bundle.Table { return cmp.Or(s.Prepared.Table, &bundle.Table{}) }

func (s *Set) numbers(path, column string) ([]float64, error) {
	return predict.Targets(path, column, s.table().Spellings[s.table().Target])
}

// byNumber takes numbers as class names, such as ratings from 1 to 5, if they all are. Otherwise it takes them as the
// labels that the model outputs, or as class indexes.
func byNumber(path string, numbers []float64, d *answer.Decoder) (want []answer.Class, err error) {
	named := make(map[float64]answer.Class)
	for i, name := range d.Classes {
		if x, err := strconv.ParseFloat(name, 32); err == nil {
			named[x] = answer.Class{Name: name, Index: i}
		}
	}
	allNames := !slices.ContainsFunc(numbers, func(x float64) bool { return named[x].Name == "" })
	for row, x := range numbers {
		class := d.ClassOf(strconv.FormatFloat(x, 'f', -1, 32))
		switch {
		case allNames:
			class = named[x]
		case math.IsNaN(x):
			return nil, fmt.Errorf("%s, row %d has no label: add one, or leave the row out", path, row+1)
		case x != math.Trunc(x):
			return nil, fmt.Errorf("%s, row %d: %v is not a class: want an integer", path, row+1, float32(x))
		case class.Index < 0 && d.Label < 0:
			return nil, fmt.Errorf("%s, row %d: %v is not a class of the model: want 0 to %d", path, row+1, x, len(d.Classes)-1)
		}
		want = append(want, class)
	}
	return want, nil
}

// byName matches labels with spellings, by name or value, and returns the corresponding classes, which begin with
// d.Classes. A label that matches none is answer.None.
func byName(path, column string, spellings []string, d *answer.Decoder, classes []string) (want []answer.Class, err error) {
	var labels []string
	if column != "" {
		labels, err = predict.Labels(path, column, spellings)
	} else if labels, err = predict.Column(path, ""); err != nil {
		err = fmt.Errorf("%w, or name the label column with --label-column", err)
	}
	index := text.NewClasses(spellings)
	for _, label := range labels {
		class := answer.None
		if i, _ := index.Index(label); i >= len(d.Classes) {
			class.Name = classes[i]
		} else if i >= 0 {
			class = answer.Class{Name: classes[i], Index: i}
		}
		want = append(want, class)
	}
	return want, err
}

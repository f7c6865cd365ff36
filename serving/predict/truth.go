package predict

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/internal/answer"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// RowsFor is like [Rows], but also applies a bundle's preprocessing, which may name the input columns or tokenize
// text. It returns the batches and the engine to run them on: m itself or, for text input, a wrapper around m that
// tokenizes the text. A missing number is NaN, and the column prepared.Table.Target is not taken as a feature.
func RowsFor(path string, columns []string, m serving.Engine, prepared *bundle.Preprocessing) (serving.Engine, [][]serving.Tensor, error) {
	p := &Plan{Input: path, Columns: columns, testSet: true}
	if prepared != nil {
		if p.trained = prepared.Columns; prepared.Table != nil {
			p.label = []string{prepared.Table.Target}
		}
	}
	m, err := p.scanFor(m, texts.For(prepared, m.Inputs()))
	if err != nil {
		return nil, nil, err
	}
	batches, err := p.batches()
	return m, batches, err
}

// Numbers reads one number per row from the named column of a file, or from its only column. A missing value in a
// named column is NaN.
func Numbers(path, column string) (numbers []float64, err error) {
	return Targets(path, column, bundle.Spelling{})
}

// Targets is like Numbers for a column that uses the format of a model's training target, such as $1,200.
func Targets(path, column string, spelling bundle.Spelling) (numbers []float64, err error) {
	input := []serving.Spec{{Name: "label", Type: serving.FP32, Shape: []int{serving.Open, 1}}}
	add := func(t serving.Tensor) { numbers = append(numbers, numeric.All(t.Type, t.Data)...) }
	if column == "" && spelling.Unit == tablefile.Seconds {
		column = DurationColumn(path, "")
	}
	if column != "" {
		about := &bundle.Preprocessing{Columns: []string{column}, Table: &bundle.Table{Target: column, Spellings: map[string]bundle.Spelling{column: spelling}}}
		err = Cells(path, nil, about, input, func(_ *tabular.Reader, rows *tabular.Rows) error {
			add(rows.Input(0, rows.Len(), nil)[0])
			return nil
		})
		return numbers, err
	}
	batches, err := Rows(path, nil, input)
	if e := (*rowinput.WidthError)(nil); errors.As(err, &e) {
		return nil, fmt.Errorf("%s has %d columns: select the label column with --label-column", path, e.Columns)
	}
	for _, b := range batches {
		add(b[0])
	}
	return numbers, err
}

// Column reads one string per row from the named column of a file, or from its only column.
func Column(path, column string) (found []string, err error) {
	if column == "" {
		return onlyColumn(path)
	}
	p := &Plan{Input: path, Keep: []string{column}}
	about := &bundle.Preprocessing{Columns: []string{column}, Table: &bundle.Table{Categories: map[string][]string{column: {"any"}}}}
	if err := p.adoptTable(about, []serving.Spec{{Name: column, Type: serving.FP32, Shape: []int{serving.Open, 1}}}); err != nil {
		return nil, err
	}
	if formatOf(path) == tablefile.NPY {
		return nil, fmt.Errorf("%s is an array, and has no column %q", path, column)
	}
	if err := p.scanCells(); errors.As(err, new(*tabular.AbsentError)) {
		return nil, fmt.Errorf("%s has no column %q", path, column)
	} else if err != nil {
		return nil, err
	}
	p.Keep = nil // so that errors don't mention keeping
	for part := range p.Parts() {
		kept, err := p.cells.keep(part, []string{column})
		if err != nil {
			return nil, err
		}
		for _, value := range kept[0] {
			found = append(found, tablefile.Cell(value))
		}
	}
	return found, nil
}

// onlyColumn reads a single-column file as strings. Numbers are formatted.
func onlyColumn(path string) (found []string, err error) {
	spec := serving.Spec{Name: "group", Type: serving.BYTES, Shape: []int{serving.Open}}
	if formatOf(path) == tablefile.NPY {
		spec.Type = serving.FP64
	}
	batches, err := Rows(path, nil, []serving.Spec{spec})
	if e := (*rowinput.WidthError)(nil); errors.As(err, &e) {
		return nil, fmt.Errorf("%s has %d columns: want one", path, e.Columns)
	}
	for _, b := range batches {
		found = append(found, answer.Texts(b[0])...)
	}
	return found, err
}

// formatOf returns the format of an input's first file, or "" if the input cannot be read.
func formatOf(path string) tablefile.Format {
	files, _, err := tablefile.List(path)
	if err != nil {
		return ""
	}
	r, _ := tablefile.Open(files[0], tablefile.Options{})
	return r.Format
}

// DurationColumn checks whether the input at path is Parquet and stores the given column as durations. If so, it
// returns the column's name, and otherwise "". If column is empty, the input's only column is checked.
func DurationColumn(path, column string) string {
	files, _, err := tablefile.List(path)
	p := &Plan{}
	if err != nil || formatOf(path) != tablefile.Parquet || p.openFile(files[0], "") != nil {
		return "" // reading the input reports any error
	}
	k := text.Find(p.head.Names, column)
	if column == "" && len(p.head.Names) == 1 {
		k = 0
	}
	if k < 0 || p.head.Types[k] != tablefile.Duration {
		return ""
	}
	return p.head.Names[k]
}

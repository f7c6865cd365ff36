package predict

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// cells reads the input of a batch prediction, one part (a range of up to PartRows input rows) at a time.
type cells interface {
	// add appends the rows of a part to the second argument.
	add(part int, to *rowinput.Rows) error
	// keep returns the cells of a part in each of the named columns, as JSON values.
	keep(part int, columns []string) ([][]string, error)
}

// adoptTable sets the plan up to read its input by column name, if the bundle's preprocessing shows that the model
// was trained on a table.
func (p *Plan) adoptTable(prepared *bundle.Preprocessing, inputs []serving.Spec) error {
	p.reader, p.percent = tabular.For(prepared, inputs), tablefile.PercentFor(prepared, p.Columns)
	if p.Tabular = p.reader != nil; p.Tabular && len(p.Columns) > 0 {
		return p.reader.Rename(p.Columns)
	}
	return nil
}

// openCells returns a reader of the plan's input. The input must already have been scanned.
func openCells(p *Plan) (cells, error) {
	if p.cells != nil {
		return p.cells, nil
	}
	if err := p.reopen(); err != nil {
		return nil, err
	}
	if p.Files != nil {
		return openJoined(p)
	}
	switch p.file.Format {
	case tablefile.Parquet:
		return openParquetCells(p)
	case tablefile.NPY:
		return openArrayCells(p)
	case tablefile.JSONL:
		return openJSONL(p)
	case tablefile.Libsvm:
		return libsvmCells{p}, nil
	}
	at, err := p.bind()
	return csvCells{p, at}, err
}

// countCells sets p.Rows to the number of rows in one input file. For a text file, it also
// records the offset at which each part begins.
func (p *Plan) countCells() error {
	switch p.file.Format {
	case tablefile.CSV:
		return p.scanCSV()
	case tablefile.JSONL:
		return p.scanJSONL()
	case tablefile.Libsvm:
		if !p.Tabular { // the first index could be 0 or 1
			return fmt.Errorf("%s is libsvm, which only models from gorun learn accept: give the rows as CSV, JSON Lines, Parquet or NPY", p.Input)
		}
		return p.scanLines(func([]byte) error { return nil })
	}
	p.Rows = p.head.Rows
	return nil
}

// scanCells reads the whole input of a tabular model before any prediction is computed. It counts the rows, and
// finds missing columns and categories that were not seen in training.
func (p *Plan) scanCells() error {
	if err := p.scanFiles((*Plan).countCells); err != nil {
		return err
	}
	in, err := openCells(p)
	if err != nil {
		return err
	}
	p.cells, p.Notes = in, append(p.Notes, typeNotes(in)...)
	all := p.reader.Survey()
	all.Fill = p.fillValues()
	for part := range p.Parts() {
		if err := in.add(part, all); err != nil {
			return err
		}
	}
	p.Unseen = all.Unseen()
	if err := p.absent(all.Absent()); err != nil {
		return err
	}
	if p.Spellings, p.assumed, err = all.Settle(p.conventions); err != nil {
		return fmt.Errorf("%s, %w", p.Input, err)
	}
	return nil
}

// planTable scans the input of a tabular model. If strict is set, a category not seen in training is an error.
func (p *Plan) planTable(strict bool) error {
	p.Batch = p.reader.Batch(p.Batch)
	if err := p.scanCells(); err != nil {
		return text.WithFlags(err)
	}
	for _, note := range p.assumed {
		p.Notes = append(p.Notes, p.Input+", "+note)
	}
	if strict && len(p.Unseen) > 0 {
		return fmt.Errorf("%s, %s: correct it, or omit --strict", p.Input, p.Unseen[0].Where())
	}
	return p.checkKeep()
}

// absent adds the input file's name and a remedy to an error about model columns that the input lacks. It returns
// nil for a nil error.
func (p *Plan) absent(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*tabular.AbsentError)) && len(p.Columns) > 0 && !p.Tabular:
		return fmt.Errorf("%s %w, only %.40q: correct --columns", p.Input, err, p.head.Names[:min(len(p.head.Names), 20)])
	case errors.As(err, new(*tabular.AbsentError)) && len(p.Columns) > 0:
		return fmt.Errorf("%s %w: correct --columns", p.Input, err)
	case errors.As(err, new(*tabular.AbsentError)):
		return fmt.Errorf("%s %w: add or rename columns, or use --columns to list the file's names for all model columns", p.Input, err)
	case !p.Tabular:
		return fmt.Errorf("%s %w: choose them with --columns", p.Input, err)
	}
	return fmt.Errorf("%s %w", p.Input, err)
}

// fillValues parses p.Missing, the replacements that the user gave for missing values. checkMissing has already
// validated them.
func (p *Plan) fillValues() (fill []float32) {
	for _, m := range p.Missing {
		v, _ := strconv.ParseFloat(m, 32)
		fill = append(fill, float32(v))
	}
	return fill
}

// collect reads one part (a range of up to PartRows input rows), applying the plan's replacements for missing
// values.
func (p *Plan) collect(in cells, part int) (*tabular.Rows, error) {
	rows := p.reader.Rows()
	rows.Fill, rows.Spellings = p.fillValues(), p.Spellings
	return rows, in.add(part, rows)
}

// split speeds up a tabular model that has many columns and begins with a matrix multiplication. It removes that
// multiplication from the ONNX graph, so that the worker can compute it directly on sparse rows. It does nothing if
// the user chose an engine other than gorun's own, which then runs the whole model.
func (w *Worker) split(open engine.Opener) error {
	p := w.plan
	if !p.reader.Wide() || p.Engine != "" || p.Reasons != nil {
		return nil
	}
	file, err := bundle.ReadExact(p.Bundle, p.Version, p.Model)
	if err != nil {
		return err
	}
	m, err := onnx.Parse(file)
	if err != nil {
		return err
	}
	if w.product, m = p.reader.Split(m); w.product == nil {
		return nil
	}
	if file, err = m.Marshal(); err == nil {
		w.model, err = open(file)
	}
	return err
}

// inRow adds the input's name and row number to an error. row is zero-based.
func (p *Plan) inRow(row int, err error) error {
	if strings.HasPrefix(err.Error(), "column ") {
		return fmt.Errorf("%s, row %d, %w", p.Input, row+1, err)
	}
	return fmt.Errorf("%s, row %d: %w", p.Input, row+1, err)
}

// Cells reads a file as input for a tabular model, and passes its parsed rows to the callback in chunks of up to
// [PartRows]. columns gives the file's names for the model's columns, if they differ.
func Cells(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec, do func(*tabular.Reader, *tabular.Rows) error) error {
	_, err := CellsAndUnseen(path, columns, prepared, inputs, do)
	return err
}

// CellsAndUnseen is like Cells, but also returns the file's categories that were not seen in training.
func CellsAndUnseen(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec,
	do func(*tabular.Reader, *tabular.Rows) error,
) ([]*tabular.Unseen, error) {
	unseen, _, err := CellsAndNotes(path, columns, prepared, inputs, do)
	return unseen, err
}

// CellsAndNotes is like CellsAndUnseen, but also returns notes on how the file was read, as in Plan.Notes.
func CellsAndNotes(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec,
	do func(*tabular.Reader, *tabular.Rows) error,
) ([]*tabular.Unseen, []string, error) {
	p := &Plan{Input: path, Columns: columns}
	if err := p.adoptTable(prepared, inputs); err != nil {
		return nil, nil, err
	}
	if !p.Tabular {
		return nil, nil, errors.New("the model was not trained on a table")
	}
	err := p.scanCells()
	if err == nil && len(p.assumed) > 0 { // an evaluation must not depend on a guess
		what, _, _ := strings.Cut(p.assumed[0], " is read as")
		err = fmt.Errorf("%s, %s is ambiguous: use the format of the training files", path, what)
	}
	for part := 0; err == nil && part < p.Parts(); part++ {
		var rows *tabular.Rows
		if rows, err = p.collect(p.cells, part); err == nil {
			err = do(p.reader, rows)
		}
	}
	return p.Unseen, p.Notes, err
}

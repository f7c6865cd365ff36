package predict

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/tablefile"
	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// cells is an input as the model of a table reads it: by the names of its columns.
type cells interface {
	// add adds the rows of a part.
	add(part int, to *tabular.Rows) error
}

// adoptTable has the plan read its input as the table of a model, if the model is a table's.
func (p *Plan) adoptTable(prepared *bundle.Preprocessing, inputs []serving.Spec) error {
	p.reader = tabular.For(prepared, inputs)
	if p.Tabular = p.reader != nil; p.Tabular && len(p.Columns) > 0 {
		return p.reader.Rename(p.Columns)
	}
	return nil
}

// openCells opens an input that has been surveyed.
func openCells(p *Plan) (cells, error) {
	if p.cells != nil {
		return p.cells, nil
	}
	if err := p.reopen(); err != nil {
		return nil, err
	}
	if p.Files != nil {
		return openJoined(p, openCells)
	}
	switch p.file.Format {
	case tablefile.Parquet:
		return openParquetCells(p)
	case tablefile.NPY:
		return openArrayCells(p)
	case tablefile.JSONL:
		return &jsonlSource{plan: p}, nil
	case tablefile.Libsvm:
		return libsvmSource{p}, nil
	}
	return openCSV(p, nil)
}

// countCells counts the rows of a file.
func (p *Plan) countCells() error {
	switch p.file.Format {
	case tablefile.CSV:
		return p.surveyCSV(nil)
	case tablefile.JSONL:
		return p.surveyJSONL(nil)
	case tablefile.Libsvm:
		return p.surveyLines(func([]byte) error { return nil })
	}
	p.Rows = p.head.Rows
	return nil
}

// surveyCells counts the rows, and finds the columns that none has and the categories that training never saw.
func (p *Plan) surveyCells() error {
	if err := p.surveyFiles((*Plan).countCells); err != nil {
		return err
	}
	in, err := openCells(p)
	if err != nil {
		return err
	}
	p.cells, p.Notes = in, append(p.Notes, typeNotes(in)...)
	all := p.reader.Survey()
	all.Fill = p.filling()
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

// planTable surveys the input of a table's model. strict refuses what training never saw.
func (p *Plan) planTable(strict bool) error {
	p.Batch = p.reader.Batch(p.Batch)
	if err := p.surveyCells(); err != nil {
		return text.WithFlags(err)
	}
	for _, note := range p.assumed {
		p.Notes = append(p.Notes, p.Input+", "+note)
	}
	if strict && len(p.Unseen) > 0 {
		return fmt.Errorf("%s, %s: correct it, or leave out --strict", p.Input, p.Unseen[0].Where())
	}
	return p.checkKeep(p.cells)
}

// absent says what to do about columns that the input lacks.
func (p *Plan) absent(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*tabular.AbsentError)) && len(p.Columns) > 0:
		return fmt.Errorf("%s %w: correct --columns", p.Input, err)
	case errors.As(err, new(*tabular.AbsentError)):
		return fmt.Errorf("%s %w: add or rename columns, or list all of the model's by --columns, as the file calls them", p.Input, err)
	}
	return fmt.Errorf("%s %w", p.Input, err)
}

// filling is the numbers that stand for missing values, which checkMissing has passed.
func (p *Plan) filling() (fill []float32) {
	for _, m := range p.Missing {
		v, _ := strconv.ParseFloat(m, 32)
		fill = append(fill, float32(v))
	}
	return fill
}

// collect is the rows of a part.
func (p *Plan) collect(in cells, part int) (*tabular.Rows, error) {
	rows := p.reader.Rows()
	rows.Fill, rows.Spellings = p.filling(), p.Spellings
	return rows, in.add(part, rows)
}

// split has a wide model multiply sparse rows as they are, if it begins with a product. Another engine
// than gorun's own gets the whole model, because that is what the user has asked for.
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

// inRow is an error in a row of the input, from 0.
func (p *Plan) inRow(row int, err error) error {
	if strings.HasPrefix(err.Error(), "column ") {
		return fmt.Errorf("%s, row %d, %w", p.Input, row+1, err)
	}
	return fmt.Errorf("%s, row %d: %w", p.Input, row+1, err)
}

func (s *csvSource) add(part int, to *tabular.Rows) error {
	return s.each(part, func(fields []string) error { return to.Fields(s.at, fields) })
}

func (s *jsonlSource) add(part int, to *tabular.Rows) error {
	return s.plan.eachLine(part, func(line []byte) error { return to.JSON(s.plan.file.Flatten(line, s.plan.OwnKeys)) })
}

// Cells calls do for each part of a file, with its rows as the model of a table takes them. columns are
// the file's names for the model's, if they differ.
func Cells(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec, do func(*tabular.Reader, *tabular.Rows) error) error {
	_, err := CellsAndUnseen(path, columns, prepared, inputs, do)
	return err
}

// CellsAndUnseen is Cells, and also returns what the whole file has that training never saw.
func CellsAndUnseen(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec, do func(*tabular.Reader, *tabular.Rows) error) ([]*tabular.Unseen, error) {
	unseen, _, err := CellsAndNotes(path, columns, prepared, inputs, do)
	return unseen, err
}

// CellsAndNotes is CellsAndUnseen, and also returns the notes on how the file was read, as in Plan.Notes.
func CellsAndNotes(path string, columns []string, prepared *bundle.Preprocessing, inputs []serving.Spec, do func(*tabular.Reader, *tabular.Rows) error) ([]*tabular.Unseen, []string, error) {
	p := &Plan{Input: path, Columns: columns}
	if err := p.adoptTable(prepared, inputs); err != nil {
		return nil, nil, err
	}
	if !p.Tabular {
		return nil, nil, errors.New("the model was not learnt from a table")
	}
	err := p.surveyCells()
	if err == nil && len(p.assumed) > 0 { // a test must not rest on a guess
		what, _, _ := strings.Cut(p.assumed[0], " is read as")
		err = fmt.Errorf("%s, %s is ambiguous: write it as training's files did", path, what)
	}
	for part := 0; err == nil && part < p.Parts(); part++ {
		var rows *tabular.Rows
		if rows, err = p.collect(p.cells, part); err == nil {
			err = do(p.reader, rows)
		}
	}
	return p.Unseen, p.Notes, err
}

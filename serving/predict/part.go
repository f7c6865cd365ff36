package predict

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

func load(p *Plan, open engine.Opener) (serving.Engine, error) {
	file, err := bundle.ReadExact(p.Bundle, p.Version, p.Model)
	if err != nil {
		return nil, err
	}
	m, err := open(file)
	if err != nil {
		return nil, fmt.Errorf("bundle %s, version %d: %w", p.Bundle, p.Version, err)
	}
	if p.Rows == 0 { // the input is not scanned yet
		return m, nil
	}
	prepared, err := bundle.Prepared(p.Bundle, p.Version)
	if err != nil {
		return nil, err
	}
	if p.Texts {
		reader := texts.For(prepared, m.Inputs())
		if reader == nil {
			return nil, fmt.Errorf("bundle %s, version %d, no longer takes text: start over", p.Bundle, p.Version)
		}
		m = texts.Engine{Engine: m, Reader: reader}
	}
	switch {
	case p.reader != nil:
		return m, nil
	case p.Tabular:
		if err := p.adoptTable(prepared, m.Inputs()); err != nil || p.Tabular {
			return m, err
		}
		return nil, fmt.Errorf("bundle %s, version %d, no longer takes a table: start over", p.Bundle, p.Version)
	case prepared != nil:
		p.trained = prepared.Columns
	}
	return m, p.adoptInputs(m.Inputs())
}

// A Worker computes the predictions for a [Plan], one part (a range of up to [PartRows] input rows) at a time.
type Worker struct {
	plan    *Plan
	model   serving.Engine
	cells   cells
	product *tabular.Product // the sparse first stage, if split has removed it from model
	encode  encoder
	answers *answers
}

// NewWorker opens the plan's input and loads its model. The function open must load the model with the same
// inference engine that the plan was made for.
func NewWorker(p *Plan, open engine.Opener) (*Worker, error) {
	m, err := load(p, open)
	if err != nil {
		return nil, err
	}
	if _, err := p.initReasons(m); err != nil {
		return nil, err
	}
	w := &Worker{plan: p, model: m}
	if w.cells, err = openCells(p); err != nil {
		return nil, err
	}
	if w.answers, w.encode, err = p.encoder(m.Outputs()); err != nil {
		return nil, err
	}
	if _, text := w.encode.(csvOutput); !text {
		p.keptTypes, err = p.scanKept(w.cells)
	}
	return w, cmp.Or(err, w.split(open))
}

// Clone returns a worker for the same plan that can run concurrently with w.
func (w *Worker) Clone() *Worker {
	c := *w
	c.model = w.model.Clone()
	return &c
}

// An InputError reports a problem with the input, or with the model's output for it. Retrying does not help.
type InputError struct{ Err error }

// Error returns the message of the underlying error.
func (e *InputError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *InputError) Unwrap() error { return e.Err }

// Part computes the predictions for the given part (a range of up to [PartRows] input rows) and writes them to the
// part's file. It is idempotent: every worker writes the same data for a part.
func (w *Worker) Part(part int) error { return w.part(context.Background(), part) }

// part computes and writes the predictions for one part of the input, like [Worker.Part]. ctx can cancel
// explanations, which may take minutes.
func (w *Worker) part(ctx context.Context, part int) error {
	answers, err := w.answer(ctx, part)
	switch disk := (*diskError)(nil); {
	case errors.As(err, &disk):
		return disk.error
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return &InputError{err}
	}
	return write(w.plan.partFile(part), answers)
}

// answer runs the model on one part of the input (see PartRows) and returns the predictions, encoded for the output
// file.
func (w *Worker) answer(ctx context.Context, part int) (out []byte, err error) {
	cells, err := w.plan.collect(w.cells, part)
	if err != nil {
		return nil, err
	}
	kept, err := w.keptTensors(part)
	if err != nil {
		return nil, err
	}
	lo, hi := w.plan.span(part)
	var in []serving.Tensor
	for at := 0; at < hi-lo; at += w.plan.Batch {
		rows := min(w.plan.Batch, hi-lo-at)
		if w.product != nil {
			in = w.product.Of(cells, at, at+rows)
		} else {
			in = cells.Input(at, at+rows, in)
		}
		outputs, err := w.model.Run(in)
		if err != nil {
			return nil, fmt.Errorf("rows %d to %d: %w", lo+at+1, lo+at+rows, err)
		}
		if err := perrow.Check(w.model, outputs, rows); err != nil {
			return nil, &InputError{Err: fmt.Errorf("%w: use gorun serve instead", err)}
		}
		if outputs, err = w.answers.make(outputs); err != nil {
			return nil, err
		}
		if kept != nil {
			for i := range outputs {
				outputs[i].Name = w.plan.answerName(outputs[i].Name)
			}
			beside := make([]serving.Tensor, len(kept), len(kept)+len(outputs))
			for i := range kept {
				beside[i] = kept[i].Part(at, at+rows)
			}
			outputs = append(beside, outputs...)
		}
		if r := w.plan.reasons; r != nil {
			if outputs, err = r.appendTo(ctx, w.model, in, outputs, lo+at); err != nil {
				return nil, err
			}
		}
		for i := range rows {
			if out, err = w.encode.appendRow(out, outputs, i); err != nil {
				return nil, fmt.Errorf("row %d: %w", lo+at+i+1, err)
			}
		}
	}
	return out, nil
}

// Finish joins the predictions in the job's part files into the output file, and then removes the part files. All
// parts must be complete.
func (w *Worker) Finish() error {
	p := w.plan
	f, err := atomicfile.Create(p.folder(), outputOptions())
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := w.joinParts(f.File); err != nil {
		return err
	}
	err = f.CommitNew(p.Output)
	if errors.Is(err, fs.ErrExist) {
		return p.errOutputExists()
	}
	if err != nil { // a file system without hard links still reports an existing file first
		err = f.Commit(p.Output)
	}
	if err != nil {
		return err
	}
	return p.remove()
}

// joinParts writes the contents of the output file to f.
func (w *Worker) joinParts(f *os.File) error {
	p := w.plan
	if o, ok := w.encode.(parquetOutput); ok {
		return o.finish(f, p)
	}
	if _, err := f.Write(w.encode.head(p.Rows)); err != nil {
		return err
	}
	for part := range p.Parts() {
		if err := join(f, p.partFile(part)); err != nil {
			return err
		}
	}
	return nil
}

func join(to io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(to, f)
	return err
}

// write writes a file atomically.
func write(path string, data []byte) error {
	return atomicfile.WriteBytes(path, outputOptions(), data)
}

// outputOptions returns the permissions and temporary name prefix for all files that a batch prediction job writes
// atomically: its plan, its partial results and its output.
func outputOptions() atomicfile.Options {
	return atomicfile.Options{Perm: 0o644, TempPrefix: newName}
}

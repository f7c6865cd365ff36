package predict

import (
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/npy"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// arrayCells is an array whose columns are the model's, in its order.
type arrayCells struct {
	plan  *Plan
	array data.Column
}

func openArrayCells(p *Plan) (cells, error) {
	array, err := npy.Open(p.Input)
	if err != nil {
		return nil, err
	}
	if want := p.reader.Width(); array.Width() != want {
		return nil, fmt.Errorf("%s has %d numbers a row (shape %v), the model takes %d columns", p.Input, array.Width(), array.Shape, want)
	}
	p.Rows = array.Len()
	return arrayCells{p, array}, nil
}

func (a arrayCells) add(part int, to *tabular.Rows) error {
	values := make([]float32, a.array.Width())
	for row, hi := a.plan.span(part); row < hi; row++ {
		if err := a.array.Read(row, values); err != nil {
			return err
		}
		to.Next()
		for c, v := range values {
			if err := to.Number(c, v); err != nil {
				return a.plan.inRow(row, err)
			}
		}
	}
	return nil
}

// parquetCells is the columns of a Parquet file that go to the model, unpacked.
type parquetCells struct {
	plan    *Plan
	file    *parquet.Table
	columns []unpacked
	kept    sync.Map // of []string, by name
}

// unpacked has numbers or texts.
type unpacked struct {
	at      int // in the model's input
	numbers []float32
	texts   []string
}

func openParquetCells(p *Plan) (cells, error) {
	file, err := parquet.Open(p.Input)
	if err != nil {
		return nil, err
	}
	names := file.Names()
	found, err := p.reader.Find(names)
	if err != nil {
		return nil, p.absent(err)
	}
	s := &parquetCells{plan: p, file: file}
	for k, c := range found {
		if c < 0 {
			continue
		}
		u := unpacked{at: c}
		if !p.reader.Categorical(c) {
			if n, err := file.NumbersOrNaN(names[k]); err == nil && n.Each == 1 {
				u.numbers = n.Values
			}
		}
		if u.numbers == nil {
			if u.texts, err = file.Spelt(names[k]); err != nil {
				return nil, err
			}
		}
		p.Rows, s.columns = len(u.numbers)+len(u.texts), append(s.columns, u)
	}
	return s, nil
}

func (s *parquetCells) add(part int, to *tabular.Rows) (err error) {
	for row, hi := s.plan.span(part); row < hi; row++ {
		to.Next()
		for _, u := range s.columns {
			if u.numbers != nil {
				err = to.Number(u.at, u.numbers[row])
			} else {
				err = to.Text(u.at, u.texts[row])
			}
			if err != nil {
				return s.plan.inRow(row, err)
			}
		}
	}
	return nil
}

func (s *parquetCells) keep(part int, columns []string) ([]serving.Tensor, error) {
	lo, hi := s.plan.span(part)
	list := textColumns(columns, hi-lo)
	for i, name := range columns {
		if names := s.file.Names(); !slices.Contains(names, name) {
			return nil, fmt.Errorf("%s has no column %q to keep: it has %q", s.plan.Input, name, names)
		}
		read, _ := s.kept.LoadOrStore(name, sync.OnceValues(func() ([]string, error) { return s.file.Spelt(name) }))
		texts, err := read.(func() ([]string, error))()
		if err != nil {
			return nil, err
		}
		for _, field := range texts[lo:hi] {
			list[i].Data = serving.AppendString(list[i].Data, field)
		}
	}
	return list, nil
}

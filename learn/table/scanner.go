package table

import (
	"errors"
	"io"
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text"
)

// rows iterates over the rows of an input file, starting at the first row of a piece. Each file format has an
// implementation.
type rows interface {
	// next advances to the next row and reports whether that row lies past the end of the piece (the file range
	// assigned to this iterator). It returns io.EOF at the end of the file.
	next() (beyond bool, err error)
	// line returns the line number for a text file, and otherwise the row number.
	line() int
	// key returns the row's group key, which is valid until the next call to next.
	key() string
	// fill stores the row's fields in sc.row and appends its sparse values to sc.block.
	fill(sc *scanner) error
	close()
}

// scanner parses rows into blocks and collects per-column statistics for type inference. A single thread uses it,
// on pieces of the files in ascending order.
type scanner struct {
	*schema
	tallies []tally
	fields  ranges
	sparse  ranges // ranges of libsvm columns, by their index in the files
	rows    int

	at    place
	row   []float32
	block Block
	heads heads // ranking groups of the current piece

	negated []float32 // scratch memory of cover

	skipped int      // rows without a target
	probe   *scanner // reads a row's target first, so that a skipped row leaves no trace in the tallies
	probing bool     // this scanner is such a probe
}

func newScanner(of *schema) *scanner {
	sc := &scanner{schema: of, tallies: make([]tally, len(of.Fields)), row: make([]float32, len(of.Fields))}
	sc.fields.grow(len(of.Fields))
	sc.sparse.stored = []int64{}
	for k, f := range of.Fields {
		sc.tallies[k].numeric, sc.tallies[k].typing = !f.Text && f.format().Plain(), f.Text && !f.settled
	}
	return sc
}

// errEnough ends a scan early.
var errEnough = errors.New("enough rows")

// scan parses the rows of the file range p, which it reads from r, and passes each block to emit. It reuses the
// block's memory after emit returns. Ranking groups are numbered from 0 within p. The argument begins is true if p
// is at the start of its file.
func (sc *scanner) scan(r rows, p piece, begins bool, emit func(Block) error) error {
	b, grouped := &sc.block, sc.Group != ""
	reset := func() {
		*b = Block{Dense: b.Dense[:0], Starts: b.Starts[:0], Index: b.Index[:0], Values: b.Values[:0], Target: b.Target[:0], Weight: b.Weight[:0], Group: b.Group[:0]}
		if sc.Sparse {
			b.Starts = append(b.Starts, 0)
		}
	}
	reset()
	sc.at, sc.heads = place{File: p.File}, heads{}
	if r, ok := r.(*parquetRows); ok && r.byColumn(sc.schema) {
		return r.scanColumns(sc, emit)
	}
	groups := grouping{number: -1, skipping: !begins}
	group, last := int32(-1), int32(-1) // a group whose rows are all skipped gets no number
	for {
		beyond, err := r.next()
		if errors.Is(err, io.EOF) || err == nil && beyond && !grouped {
			break
		}
		if err != nil {
			return err
		}
		sc.at.Line = r.line()
		mayCut := true
		if grouped {
			if mayCut, err = groups.next(r.key(), beyond); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return &cellError{sc.at, sc.Group, err}
			} else if groups.skipping {
				continue
			}
			if mayCut {
				sc.heads.Keys, sc.heads.Lines = append(sc.heads.Keys, []byte(groups.key)), append(sc.heads.Lines, sc.at.Line)
			}
		}
		if b.Rows >= BlockRows && mayCut {
			if err := emit(*b); err != nil {
				return err
			}
			reset()
		}
		if skip, err := sc.skips(r); err != nil {
			return err
		} else if skip {
			continue
		}
		if err := r.fill(sc); err != nil {
			return err
		}
		sc.add()
		if grouped {
			if groups.number != last {
				group, last = group+1, groups.number
			}
			b.Group = append(b.Group, group)
		}
	}
	if b.Rows == 0 {
		return nil
	}
	return emit(*b)
}

// skips reports whether the current row is skipped because its target is missing.
func (sc *scanner) skips(r rows) (bool, error) {
	if !sc.Skip {
		return false, nil
	}
	if sc.probe == nil {
		sc.probe = newScanner(sc.schema)
		sc.probe.probing = true
	}
	p, target := sc.probe, sc.features()
	p.at, p.tallies[target].Strays, p.block.Index, p.block.Values = sc.at, 0, p.block.Index[:0], p.block.Values[:0]
	if err := r.fill(p); err != nil || !missing(p.row[target]) || p.tallies[target].Strays > 0 {
		return false, err
	}
	sc.skipped++
	return true, nil
}

// add appends the current row to the block.
func (sc *scanner) add() {
	least, greatest := sc.fields.least[:len(sc.row)], sc.fields.greatest[:len(sc.row)]
	for k, v := range sc.row {
		if !(v >= least[k] && v <= greatest[k]) {
			sc.row[k] = sc.outside(k, v)
		}
	}
	b, features := &sc.block, sc.features()
	b.Dense = append(b.Dense, sc.row[:features]...)
	if sc.Sparse {
		b.Starts = append(b.Starts, int32(len(b.Index)))
	}
	if sc.Target {
		b.Target = append(b.Target, sc.row[features])
		if !sc.Fields[features].Text {
			sc.tallies[features].distinct(sc.row[features])
		}
	}
	if sc.Weight {
		b.Weight = append(b.Weight, sc.row[len(sc.row)-1])
	}
	b.Rows++
	sc.rows++
}

// outside is called when a value of field k is not within the minimum and maximum seen so far, and extends that
// range. Missing values, infinite values and negative weights also take this path, so it records where the first of
// each occurs. It returns the value to store, which is never infinite.
func (sc *scanner) outside(k int, v float32) float32 {
	switch t := &sc.tallies[k]; {
	case missing(v) && sc.fields.absent[k] == 0:
		t.see(sawMissing, sc.at)
	case math.IsInf(float64(v), 0):
		t.see(sawInfinite, sc.at)
		v = finite(v)
	case v < 0 && sc.Weight && k == len(sc.row)-1:
		sc.see(k, sawNegative, spell(v))
	}
	sc.fields.see(k, v)
	return v
}

func (sc *scanner) see(k int, what anomaly, cell string) {
	sc.tallies[k].see(what, place{sc.at.File, sc.at.Line, cell})
}

// cell parses the text of one cell of field k, and updates the field's statistics. It returns NaN if the cell is
// missing or does not match the field's type, such as a word in a numeric column.
func (sc *scanner) cell(k int, cell string) float32 {
	f, t := &sc.Fields[k], &sc.tallies[k]
	if sc.probing && k != sc.features() {
		return 0
	}
	if f.Text {
		return sc.category(k, cell)
	}
	c := text.Parse(cell)
	t.observe(c, cell, sc.at)
	t.count(c.Kind, 1)
	if c.Unit == "" {
		t.marks |= c.Signs
	}
	v, err := f.format().Value(c) // the validator finds other errors from the evidence
	if errors.Is(err, text.ErrKind) {
		t.Strays++
		if t.Strays == 1 {
			sc.see(k, sawStray, text.Clean(cell))
		}
	} else if !missing(v) {
		t.Valued++
	}
	return v
}

// finite replaces an infinite value by the nearest finite one.
func finite(v float32) float32 { return max(-math.MaxFloat32, min(v, math.MaxFloat32)) }

func nan() float32 { return float32(math.NaN()) }

// spell returns the shortest decimal representation of v.
func spell(v float32) string {
	if v == 0 {
		return "0"
	}
	return strconv.FormatFloat(float64(v), 'f', -1, 32)
}

// cellError is an error in one cell, without the file name.
type cellError struct {
	at     place
	column string
	error
}

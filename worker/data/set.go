package data

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
)

// Set is columns side by side: column k fills input k of a model. It can be a Sampler's Data.
type Set struct {
	columns []Column
	widths  []int
	numbers []int // of the columns' samples, where not all from the first on
	n       int
	changes []change
}

// change is what an epoch makes of a sample.
type change struct {
	seed uint64
	do   Change
}

// Change changes a row, one slice an input, in place. What it draws from r follows from the
// seed, the epoch and the sample: not from the rank, or the number of ranks.
type Change func(r *rand.Rand, inputs [][]float32)

// New puts columns of as many samples side by side.
func New(columns ...Column) (*Set, error) {
	s := &Set{columns: columns}
	for i, c := range columns {
		if err := checked(c); err != nil {
			return nil, err
		}
		if i == 0 {
			s.n = c.Len()
		}
		if c.Len() != s.n {
			return nil, fmt.Errorf("%s has %d samples, %s has %d: a data set needs as many of each", name(columns[0]), s.n, name(c), c.Len())
		}
		s.widths = append(s.widths, c.Width())
	}
	if s.n == 0 {
		return nil, fmt.Errorf("a data set of %d columns has no samples", len(columns))
	}
	return s, nil
}

// Len is the number of samples.
func (s *Set) Len() int { return s.n }

// Widths are the numbers that a sample has for each input.
func (s *Set) Widths() []int { return slices.Clone(s.widths) }

// Row fills in a sample as it is, without Map's changes.
func (s *Set) Row(sample int, inputs ...[]float32) error {
	if len(inputs) != len(s.columns) {
		return mismatch{fmt.Errorf("the model has %d inputs, the data set %d columns", len(inputs), len(s.columns))}
	}
	if sample < 0 || sample >= s.n {
		return mismatch{fmt.Errorf("there are %d samples in the data set", s.n)}
	}
	at := s.number(sample)
	for k, c := range s.columns {
		if len(inputs[k]) != s.widths[k] {
			return mismatch{fmt.Errorf("input %d of the model has %d numbers a row, %s has %d", k, len(inputs[k]), name(c), s.widths[k])}
		}
		if err := c.Read(at, inputs[k]); err != nil {
			return err
		}
	}
	return nil
}

// mostScanned bounds what Outside reads.
const mostScanned = 1 << 22

// Outside finds a sample with a number in a column that stands for nothing: it is no whole number,
// not below the limit or, unless that is allowed, negative. It finds none where it can't tell, as
// Map may change it, and looks at the first 4 million numbers at most.
func (s *Set) Outside(column, below int, negative bool) (sample int, value float32, found bool) {
	if len(s.changes) > 0 || s.widths[column] == 0 {
		return 0, 0, false
	}
	row := make([]float32, s.widths[column])
	for i := range min(s.n, mostScanned/len(row)) {
		if s.columns[column].Read(s.number(i), row) != nil {
			return 0, 0, false // who needs it is told why
		}
		for _, v := range row {
			if v != float32(int(v)) || v >= float32(below) || v < 0 && !negative {
				return i, v, true
			}
		}
	}
	return 0, 0, false
}

// Classes looks for a sample whose class has no place in a OneHot column, and says which. It reads
// the first 4 million at most.
func (s *Set) Classes() error {
	for _, c := range s.columns {
		o, ok := c.(oneHot)
		if !ok {
			continue
		}
		row := make([]float32, max(1, o.classes))
		for i := range min(s.n, mostScanned) {
			if err := o.Read(s.number(i), row); errors.As(err, new(mismatch)) {
				return fmt.Errorf("sample %d: %w: make the network's output fit the classes, or mend the data", i, err)
			}
		}
	}
	return nil
}

// RowIn fills in a sample as an epoch shows it.
func (s *Set) RowIn(epoch, sample int, inputs ...[]float32) error {
	if err := s.Row(sample, inputs...); err != nil {
		return err
	}
	if len(s.changes) == 0 {
		return nil
	}
	d := drawers.Get().(*drawer)
	defer drawers.Put(d)
	d.inputs = append(d.inputs[:0], inputs...)
	for _, c := range s.changes {
		d.source.Seed(c.seed, uint64(epoch)<<40^uint64(s.number(sample)))
		c.do(d.rand, d.inputs)
	}
	return nil
}

// drawer is what a change needs, kept for the next one.
type drawer struct {
	source *rand.PCG
	rand   *rand.Rand
	inputs [][]float32
}

var drawers = sync.Pool{New: func() any {
	source := rand.NewPCG(0, 0)
	return &drawer{source: source, rand: rand.New(source)}
}}

// Map is the set with one more change to each sample, another one in each epoch.
func (s *Set) Map(seed uint64, do Change) *Set {
	m := *s
	m.changes = append(slices.Clone(s.changes), change{seed, do})
	return &m
}

// Slice is the samples from lo to hi.
func (s *Set) Slice(lo, hi int) *Set {
	part := *s
	part.numbers, part.n = nil, hi-lo
	for i := range hi - lo {
		part.numbers = append(part.numbers, s.number(lo+i))
	}
	return &part
}

// Split divides the set in two: a random part of all samples, by their number, and the rest.
func (s *Set) Split(part float64, seed uint64) (rest, taken *Set) {
	numbers := rand.New(rand.NewPCG(seed, 0)).Perm(s.n)
	for i, n := range numbers {
		numbers[i] = s.number(n)
	}
	a, b := *s, *s
	b.n = min(s.n, max(0, int(part*float64(s.n)+0.5)))
	a.n = s.n - b.n
	b.numbers, a.numbers = numbers[:b.n], numbers[b.n:]
	return &a, &b
}

// number is that of a sample in the columns.
func (s *Set) number(sample int) int {
	if s.numbers == nil {
		return sample
	}
	return s.numbers[sample]
}

// Right is 1 if the largest of a sample's outputs is that of its class, else 0. The class is in
// the last column: its number, or one-hot.
func (s *Set) Right(sample int, output []float32) float64 {
	k := len(s.columns) - 1
	label := make([]float32, s.widths[k])
	if err := s.columns[k].Read(s.number(sample), label); err != nil {
		return 0 // Row has told why
	}
	class := int(label[0])
	if len(label) > 1 {
		class = largest(label)
	}
	if largest(output) == class {
		return 1
	}
	return 0
}

func largest(x []float32) (at int) {
	for i, v := range x {
		if v > x[at] {
			at = i
		}
	}
	return at
}

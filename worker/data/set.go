package data

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
)

// A Set is a dataset made of columns of equal length. Column k supplies input k of a model. A Set can be used as
// the Data of a worker.Sampler.
type Set struct {
	columns []Column
	widths  []int
	numbers []int // each sample's index in the columns; nil for the identity mapping
	n       int
	changes []change
}

// change is an augmentation and its seed.
type change struct {
	seed uint64
	do   Change
}

// A Change is a data augmentation. It modifies a sample in place, given one slice per input. The values from r
// depend only on the seed, the epoch and the sample, and not on the rank or the world size.
type Change func(r *rand.Rand, inputs [][]float32)

// New returns a dataset with the given columns, which must have the same number of samples.
func New(columns ...Column) (*Set, error) {
	s := &Set{columns: columns}
	for i, c := range columns {
		if err := checkColumn(c); err != nil {
			return nil, err
		}
		if i == 0 {
			s.n = c.Len()
		}
		if c.Len() != s.n {
			return nil, fmt.Errorf("%s has %d samples, %s has %d: the columns of a dataset must have the same length", name(columns[0]), s.n, name(c), c.Len())
		}
		s.widths = append(s.widths, c.Width())
	}
	if s.n == 0 {
		return nil, fmt.Errorf("a dataset of %d columns has no samples", len(columns))
	}
	return s, nil
}

// Len returns the number of samples.
func (s *Set) Len() int { return s.n }

// Widths returns the number of values per sample for each input.
func (s *Set) Widths() []int { return slices.Clone(s.widths) }

// Row reads a sample into inputs, with one slice per column. It does not apply the augmentations added by Map.
func (s *Set) Row(sample int, inputs ...[]float32) error {
	if len(inputs) != len(s.columns) {
		return mismatch{fmt.Errorf("the model has %d inputs, but the dataset has %d columns", len(inputs), len(s.columns))}
	}
	if sample < 0 || sample >= s.n {
		return mismatch{fmt.Errorf("there are %d samples in the dataset", s.n)}
	}
	at := s.number(sample)
	for k, c := range s.columns {
		if len(inputs[k]) != s.widths[k] {
			return mismatch{fmt.Errorf("input %d of the model has %d values per row, but %s has %d", k, len(inputs[k]), name(c), s.widths[k])}
		}
		if err := c.Read(at, inputs[k]); err != nil {
			return err
		}
	}
	return nil
}

// maxScanned limits the number of values that Set.Outside and Set.Classes check in a column.
const maxScanned = 1 << 22

// Outside searches a column of indices, such as token IDs, for an invalid one, and returns the first such value and
// its sample. A valid index is an integer less than the argument below. Negative integers are valid only if the
// argument negative is true. Outside checks at most the first 4 million values. It finds nothing if the set has
// augmentations, because they may change the values.
func (s *Set) Outside(column, below int, negative bool) (sample int, value float32, found bool) {
	if len(s.changes) > 0 || s.widths[column] == 0 {
		return 0, 0, false
	}
	row := make([]float32, s.widths[column])
	for i := range min(s.n, maxScanned/len(row)) {
		if s.columns[column].Read(s.number(i), row) != nil {
			return 0, 0, false // the error is reported when training reads the sample
		}
		for _, v := range row {
			if v != float32(int(v)) || v >= float32(below) || v < 0 && !negative {
				return i, v, true
			}
		}
	}
	return 0, 0, false
}

// Classes checks that the class indices of all OneHot columns are in range. Its error names the first sample with
// an invalid one. It checks at most the first 4 million samples.
func (s *Set) Classes() error {
	for _, c := range s.columns {
		o, ok := c.(oneHot)
		if !ok {
			continue
		}
		row := make([]float32, max(1, o.classes))
		for i := range min(s.n, maxScanned) {
			if err := o.Read(s.number(i), row); errors.As(err, new(mismatch)) {
				return fmt.Errorf("sample %d: %w: match the network's output size to the number of classes, or fix the data", i, err)
			}
		}
	}
	return nil
}

// RowIn is like Row, but also applies the augmentations for the given epoch.
func (s *Set) RowIn(epoch, sample int, inputs ...[]float32) error {
	if err := s.Row(sample, inputs...); err != nil {
		return err
	}
	if len(s.changes) == 0 {
		return nil
	}
	d := augmentStates.Get().(*augmentState)
	defer augmentStates.Put(d)
	d.inputs = append(d.inputs[:0], inputs...)
	for _, c := range s.changes {
		d.source.Seed(c.seed, uint64(epoch)<<40^uint64(s.number(sample)))
		c.do(d.rand, d.inputs)
	}
	return nil
}

// augmentState holds the generator and buffers of an augmentation. It is pooled to avoid allocations.
type augmentState struct {
	source *rand.PCG
	rand   *rand.Rand
	inputs [][]float32
}

var augmentStates = sync.Pool{New: func() any {
	source := rand.NewPCG(0, 0)
	return &augmentState{source: source, rand: rand.New(source)}
}}

// Map returns a copy of the set with an additional augmentation. The augmentation gets different random values for
// each sample and epoch.
func (s *Set) Map(seed uint64, do Change) *Set {
	m := *s
	m.changes = append(slices.Clone(s.changes), change{seed, do})
	return &m
}

// Slice returns the subset of samples with lo <= index < hi.
func (s *Set) Slice(lo, hi int) *Set {
	part := *s
	part.numbers, part.n = nil, hi-lo
	for i := range hi - lo {
		part.numbers = append(part.numbers, s.number(lo+i))
	}
	return &part
}

// Split randomly divides the set in two. The argument part is the fraction of the samples, from 0 to 1, that goes
// to the second result (taken). The first result has the remainder.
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

// number returns the index of a sample in the underlying columns.
func (s *Set) number(sample int) int {
	if s.numbers == nil {
		return sample
	}
	return s.numbers[sample]
}

// Right returns 1 if the model's output predicts the sample's class, and 0 otherwise. The prediction is the index
// of the largest element, so the mean over all samples is the top-1 accuracy. The set's last column must hold the
// class, as an index or one-hot.
func (s *Set) Right(sample int, output []float32) float64 {
	k := len(s.columns) - 1
	label := make([]float32, s.widths[k])
	if err := s.columns[k].Read(s.number(sample), label); err != nil {
		return 0 // Row has already reported the error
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

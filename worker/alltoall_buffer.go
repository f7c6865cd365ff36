package worker

import (
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// mail is the memory of an uneven all-to-all, which grows to what the largest needs. For each rank in
// turn, append to out what it is sent, and call seal.
type mail[T kernels.Element] struct {
	out, in         []T
	sends, receives []int
	sealed, coming  int // of out and in
}

func (m *mail[T]) begin() {
	m.out, m.sends, m.receives, m.sealed, m.coming = m.out[:0], m.sends[:0], m.receives[:0], 0, 0
}

// seal ends what goes to a rank, from which so many elements come.
func (m *mail[T]) seal(coming int) {
	m.sends, m.receives = append(m.sends, len(m.out)-m.sealed), append(m.receives, coming)
	m.sealed, m.coming = len(m.out), m.coming+coming
}

// swap returns what has come, in the order of the ranks. It is collective.
func (m *mail[T]) swap(l *collective.Lane) ([]T, error) {
	m.in = resized(m.in, m.coming)
	return m.in, l.AllToAllV(kernels.Of(m.in), m.receives, kernels.Of(m.out), m.sends)
}

// resized is n elements of any value, in the memory of x if that is enough.
func resized[T any](x []T, n int) []T { return slices.Grow(x[:0], n)[:n] }

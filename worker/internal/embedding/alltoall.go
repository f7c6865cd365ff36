package embedding

import (
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// An allToAllBuffer holds reusable buffers for a variable-size all-to-all. For each rank in order, append its data
// to out and call seal.
type allToAllBuffer[T kernels.Element] struct {
	out, in         []T
	sends, receives []int
	sealed, coming  int // number of elements sealed in the out buffer, and expected in the in buffer
}

func (m *allToAllBuffer[T]) begin() {
	m.out, m.sends, m.receives, m.sealed, m.coming = m.out[:0], m.sends[:0], m.receives[:0], 0, 0
}

// seal assigns the elements appended to m.out since the last call to the next destination rank. coming is the
// number of elements to receive from that rank.
func (m *allToAllBuffer[T]) seal(coming int) {
	m.sends, m.receives = append(m.sends, len(m.out)-m.sealed), append(m.receives, coming)
	m.sealed, m.coming = len(m.out), m.coming+coming
}

// swap runs the all-to-all and returns the received data in rank order. It is collective.
func (m *allToAllBuffer[T]) swap(l *collective.Lane) ([]T, error) {
	m.in = resized(m.in, m.coming)
	return m.in, l.AllToAllV(kernels.Of(m.in), m.receives, kernels.Of(m.out), m.sends)
}

// resized returns n uninitialized elements, reusing x if it is large enough.
func resized[T any](x []T, n int) []T { return slices.Grow(x[:0], n)[:n] }

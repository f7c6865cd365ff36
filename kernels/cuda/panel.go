package cuda

import "math"

// vectorFloats is the number of float32s in 16 bytes. cuBLAS's aligned tensor-core kernels need every row to start
// at a multiple of it.
const vectorFloats = 4

// A dimension is one of the three dimensions of a Product.
type dimension int

const (
	dimM dimension = iota
	dimN
	dimK
)

// A matrix describes how A, B or C of a Product is stored.
type matrix struct {
	at            Pointer
	stride        int
	rows, columns dimension
}

func (m matrix) aligned() bool { return m.at%(4*vectorFloats) == 0 && m.stride%vectorFloats == 0 }

// extents returns the sizes of p, indexed by dimension.
func (p Product) extents() [3]int { return [3]int{p.M, p.N, p.K} }

// matrices returns A, B and C.
func (p Product) matrices() [3]matrix {
	a, b := matrix{p.A, p.LDA, dimM, dimK}, matrix{p.B, p.LDB, dimK, dimN}
	if p.TransA {
		a.rows, a.columns = a.columns, a.rows
	}
	if p.TransB {
		b.rows, b.columns = b.columns, b.rows
	}
	return [3]matrix{a, b, {p.C, p.LDC, dimM, dimN}}
}

// A panelBuffer is device memory for aligned copies of panels, which are ranges of a matrix's columns. It serves
// products such as those of GPT-2's output layer, whose logits have a row stride of 50257.
type panelBuffer struct {
	at     Pointer
	floats int
	tile   int // full panels are a multiple of this wide; itself a multiple of vectorFloats
}

// The capacity (64 MiB) and the tile width of a stream's panelBuffer.
const panelFloats, panelTile = 16 << 20, 128

// A panelPlan splits a product along one dimension into products of aligned matrices.
type panelPlan struct {
	whole  Product
	buffer Pointer
	along  dimension
	width  int // of a full panel, and the row stride of the copies
}

// plan reports whether p should be computed in panels, and how. The columns of all misaligned matrices must be the
// same dimension, and p must be large: a copy pays off only if each element takes part in many multiplications.
func (b panelBuffer) plan(p Product) (panelPlan, bool) {
	plan := panelPlan{whole: p, buffer: b.at}
	extents, rows := p.extents(), 0
	for _, m := range p.matrices() {
		if m.aligned() {
			continue
		}
		if rows > 0 && m.columns != plan.along {
			return panelPlan{}, false
		}
		if int64(extents[m.rows])*int64(m.stride) > math.MaxUint32 { // Arrange computes 32-bit offsets
			return panelPlan{}, false
		}
		plan.along = m.columns
		rows += extents[m.rows]
	}
	if rows == 0 || min(p.M, p.N, p.K) < 4*b.tile {
		return panelPlan{}, false
	}
	plan.width = b.floats / rows / b.tile * b.tile
	return plan, plan.width > 0
}

// panel returns the part of the product that starts at index from of the split dimension: on the caller's matrices
// (original), and with the misaligned ones replaced by their places in the buffer (staged). The last columns that
// don't fill 16 bytes form a separate panel, so that all other panels have aligned widths without padding.
func (plan *panelPlan) panel(from int) (original, staged Product) {
	p := plan.whole
	extents := p.extents()
	left := extents[plan.along] - from
	width := min(left, plan.width)
	if width > vectorFloats {
		width -= width % vectorFloats
	}
	switch plan.along {
	case dimM:
		p.M = width
	case dimN:
		p.N = width
		if p.Bias != 0 {
			p.Bias = p.Bias.At(from)
		}
	case dimK:
		p.K = width
		if from > 0 {
			p.Beta = 1
		}
		if width < left {
			p.Bias, p.ReLU = 0, false
		}
	}
	var views, copies [3]matrix
	free := plan.buffer
	for i, m := range p.matrices() {
		switch plan.along {
		case m.rows:
			m.at = m.at.At(from * m.stride)
		case m.columns:
			m.at = m.at.At(from)
		}
		views[i], copies[i] = m, m
		if !m.aligned() {
			copies[i].at, copies[i].stride = free, plan.width
			free = free.At(extents[m.rows] * plan.width)
		}
	}
	return p.withMatrices(views), p.withMatrices(copies)
}

// withMatrices returns p with A, B and C replaced.
func (p Product) withMatrices(m [3]matrix) Product {
	p.A, p.B, p.C = m[0].at, m[1].at, m[2].at
	p.LDA, p.LDB, p.LDC = m[0].stride, m[1].stride, m[2].stride
	return p
}

// multiply enqueues the product on s, one panel at a time.
func (plan *panelPlan) multiply(s *Stream) error {
	for from := 0; from < plan.whole.extents()[plan.along]; {
		original, staged := plan.panel(from)
		views, copies, extents := original.matrices(), staged.matrices(), staged.extents()
		inputs := views[:]
		if staged.Beta == 0 {
			inputs = views[:2]
		}
		for i, input := range inputs {
			if err := copyMatrix(s, copies[i], input, extents); err != nil {
				return err
			}
		}
		if err := s.blas.multiply(s, &staged, 1, 0, 0, 0); err != nil {
			return err
		}
		if err := copyMatrix(s, views[2], copies[2], extents); err != nil {
			return err
		}
		from += extents[plan.along]
	}
	return nil
}

// copyMatrix copies src to dst, unless they are the same matrix.
func copyMatrix(s *Stream, dst, src matrix, extents [3]int) error {
	if dst == src {
		return nil
	}
	return Arrange(s, dst.at, src.at, Axis{extents[src.rows], dst.stride, src.stride}, Axis{extents[src.columns], 1, 1})
}

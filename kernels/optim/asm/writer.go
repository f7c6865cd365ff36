package main

import (
	"fmt"
	"strings"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// writer emits the optimizer kernels.
type writer struct{ assembly.Writer }

// update emits a kernel that takes the named slices of n elements each, and the named scalars. n must be a multiple
// of the number of lanes.
func (w *writer) update(name string, slices, numbers []string, body func(m memory, c constants)) {
	w.Begin(name, fmt.Sprintf("func(%s *float32, n int, %s float32)", strings.Join(slices, ", "), strings.Join(numbers, ", ")),
		"updates n elements, a multiple of the number of lanes.")
	pointers := map[string]reg.Register{}
	for _, s := range slices {
		pointers[s] = w.Argument(s)
	}
	c := constants{}
	for _, name := range numbers {
		c[name] = w.Copies(name)
	}
	w.Loop(w.Width/4, func(i int) { body(memory{w, pointers, i * w.Width}, c) }, func(vectors int) {
		for _, s := range slices {
			w.ADDQ(operand.I32(vectors*w.Width), pointers[s])
		}
	})
	w.End()
}

// constants holds the broadcast scalars by name.
type constants map[string]reg.VecVirtual

// memory addresses the current vector of every slice.
type memory struct {
	*writer
	pointers map[string]reg.Register
	offset   int
}

func (m memory) at(slice string) operand.Mem {
	return operand.Mem{Base: m.pointers[slice], Disp: m.offset}
}

func (m memory) load(slice string) reg.VecVirtual {
	v := m.Vector()
	m.VMOVUPS(m.at(slice), v)
	return v
}

func (m memory) store(v reg.VecVirtual, slice string) { m.VMOVUPS(v, m.at(slice)) }

// Multiplications and additions are never fused, so the results are bit-identical to the portable code.

func (w *writer) times(x, y reg.VecVirtual) reg.VecVirtual { return w.Binary(w.VMULPS, x, y) }
func (w *writer) plus(x, y reg.VecVirtual) reg.VecVirtual  { return w.Binary(w.VADDPS, x, y) }

// minus emits x − y, and over emits x / y. Go assembly lists the second operand first.
func (w *writer) minus(x, y reg.VecVirtual) reg.VecVirtual { return w.Binary(w.VSUBPS, y, x) }
func (w *writer) over(x, y reg.VecVirtual) reg.VecVirtual  { return w.Binary(w.VDIVPS, y, x) }

func (w *writer) root(x reg.VecVirtual) reg.VecVirtual {
	v := w.Vector()
	w.VSQRTPS(x, v)
	return v
}

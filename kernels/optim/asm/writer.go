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

// update emits an optimizer kernel. Its parameters are a pointer to n float32s for each name in slices, the count
// n, and a float32 for each name in numbers. n must be a multiple of the number of SIMD lanes. body emits the work
// for one vector of elements.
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

// constants maps the name of each scalar parameter of a kernel to the vector register that it was broadcast to.
type constants map[string]reg.VecVirtual

// memory emits loads and stores for one iteration of an optimizer kernel's loop. It holds a pointer register for
// each of the kernel's slices, by name, and the iteration's byte offset from those pointers.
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

// Package assembly helps generate SIMD functions that are described once and emitted for both AVX2 and AVX-512. The
// generators under kernels are built on it.
package assembly

import (
	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/gotypes"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// The widths of vectors, in bytes.
const (
	AVX2   = 32
	AVX512 = 64
)

// A Writer emits functions for vectors of Width bytes. Its methods hide the differences between AVX2 and AVX-512.
type Writer struct {
	*build.Context
	Width int
}

// New returns a Writer for one package's assembly.
func New() Writer {
	w := Writer{Context: build.NewContext()}
	w.ConstraintExpr("amd64")
	return w
}

// Wide reports whether w emits AVX-512.
func (w *Writer) Wide() bool { return w.Width == AVX512 }

// Begin starts emitting a function that has both an AVX2 and an AVX-512 version. It appends AVX2 or AVX512 to the
// name, according to w.Width.
func (w *Writer) Begin(name, signature, doc string) {
	if w.Wide() {
		name += "AVX512"
	} else {
		name += "AVX2"
	}
	w.BeginAlone(name, signature, doc)
}

// BeginAlone is like [Writer.Begin], for a function that is emitted for only one vector width. It uses the name
// without a suffix.
func (w *Writer) BeginAlone(name, signature, doc string) {
	w.Function(name)
	w.Attributes(attr.NOSPLIT)
	w.SignatureExpr(signature)
	w.Doc(name + " " + doc)
	w.Pragma("noescape")
}

// End emits a return. It first clears the upper register halves, which would otherwise slow down SSE code.
func (w *Writer) End() {
	w.VZEROUPPER()
	w.RET()
}

// Vector returns a new vector register.
func (w *Writer) Vector() reg.VecVirtual {
	if w.Wide() {
		return w.ZMM()
	}
	return w.YMM()
}

// Vectors returns n new vector registers.
func (w *Writer) Vectors(n int) []reg.VecVirtual {
	all := make([]reg.VecVirtual, n)
	for i := range all {
		all[i] = w.Vector()
	}
	return all
}

// Argument loads a 64-bit parameter, a pointer or a count, into a register.
func (w *Writer) Argument(param string) reg.GPVirtual {
	return w.Load(w.Param(param), w.GP64()).(reg.GPVirtual)
}

// Copies broadcasts a float32 parameter to a vector. It avoids avo's Load, which does not support the upper 16
// AVX-512 registers.
func (w *Writer) Copies(param string) reg.VecVirtual {
	v := w.Vector()
	w.VBROADCASTSS(w.Address(w.Param(param)), v)
	return v
}

// Address returns the address of a parameter or a result.
func (w *Writer) Address(c gotypes.Component) operand.Mem {
	b, err := c.Resolve()
	if err != nil {
		panic(err)
	}
	return b.Addr
}

// Binary emits a three-operand instruction and returns its result register. The operands are in Go assembly order,
// which is the reverse of Intel's.
func (w *Writer) Binary(instruction func(...operand.Op), x, y operand.Op) reg.VecVirtual {
	v := w.Vector()
	instruction(x, y, v)
	return v
}

// Zero clears a register.
func (w *Writer) Zero(v reg.VecVirtual) {
	if w.Wide() {
		w.VPXORD(v, v, v)
	} else {
		w.VXORPS(v, v, v)
	}
}

// Turns is the unroll factor of Loop.
const Turns = 4

// Loop emits a loop that counts the generated function's parameter n down to 0. Each iteration subtracts unit,
// which must divide n. The loop is unrolled four times while at least four iterations remain.
//
// body(i) emits the work of one iteration, on the data that is i iterations past the current pointers. advance(k)
// emits code that moves the pointers forward by k iterations.
func (w *Writer) Loop(unit int, body func(i int), advance func(pieces int)) {
	n := w.Argument("n")
	turn := func(times int) {
		for i := range times {
			body(i)
		}
		advance(times)
		w.SUBQ(operand.I32(times*unit), n)
	}
	w.Label("four")
	w.CMPQ(n, operand.I32(Turns*unit))
	w.JB(operand.LabelRef("one"))
	turn(Turns)
	w.JMP(operand.LabelRef("four"))
	w.Label("one")
	w.TESTQ(n, n)
	w.JZ(operand.LabelRef("done"))
	turn(1)
	w.JMP(operand.LabelRef("one"))
	w.Label("done")
}

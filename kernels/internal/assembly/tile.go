package assembly

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// Fields accesses the fields of a function's struct argument by byte offset.
type Fields struct {
	*Writer
	args reg.GPVirtual
}

// Fields returns an accessor for the struct that the generated function's parameter t points to. It emits the load
// of that pointer.
func (w *Writer) Fields() Fields { return Fields{w, w.Argument("t")} }

// At returns the address of a field.
func (f Fields) At(at int) operand.Mem { return operand.Mem{Base: f.args, Disp: at} }

// Word loads a 64-bit field into a register.
func (f Fields) Word(at int) reg.GPVirtual {
	r := f.GP64()
	f.MOVQ(f.At(at), r)
	return r
}

// Mask loads a mask from a 32-byte field, which holds one bit per lane, or one word per lane on AVX2.
func (f Fields) Mask(at int) reg.Register {
	if f.Wide() {
		bits, k := f.GP32(), f.K()
		f.MOVL(f.At(at), bits)
		f.KMOVW(bits, k)
		return k
	}
	m := f.YMM()
	f.VMOVUPS(f.At(at), m)
	return m
}

// Parts calls body to emit code for SIMD vectors that may be partly filled. That code must end with a return. masks
// lists the offsets of the struct fields that hold the vectors' lane masks.
//
// With AVX2, Parts also emits an unmasked version, which runs if all vectors are full. Masking is slow on some
// CPUs: on Zen 1, a masked load costs as much as two multiplications, and a masked store as much as ten.
func (f Fields) Parts(name string, masks []int, body func(name string, masked bool)) {
	if !f.Wide() {
		for _, at := range masks {
			f.CMPL(f.At(at+f.Width-4), operand.U8(0)) // the mask word of the last lane
			f.JE(operand.LabelRef("parts_" + name))
		}
		body("whole_"+name, false)
		f.Label("parts_" + name)
	}
	body(name, true)
}

// LoadMasked loads the lanes that mask selects and zeroes the others. A nil mask loads all lanes.
func (w *Writer) LoadMasked(from operand.Mem, mask reg.Register, to reg.VecVirtual) {
	if mask == nil {
		w.VMOVUPS(from, to)
	} else if w.Wide() {
		w.VMOVUPS_Z(from, mask, to)
	} else {
		w.VMASKMOVPS(from, mask, to)
	}
}

// StoreMasked stores only the lanes that mask selects. A nil mask stores all lanes.
func (w *Writer) StoreMasked(from reg.VecVirtual, mask reg.Register, to operand.Mem) {
	if mask == nil {
		w.VMOVUPS(from, to)
	} else if w.Wide() {
		w.VMOVUPS(from, mask, to)
	} else {
		w.VMASKMOVPS(from, mask, to)
	}
}

// Size is the size of a tile, the block of a result that a kernel keeps in registers: its rows, and its SIMD
// vectors per row.
type Size struct{ Rows, Vectors int }

// Each emits specialized code for every tile size from 1×1 to the given maximum, so that the smaller tiles at a
// matrix's edges do no extra work. It calls body for each size, whose code must end with a return. At run time, the
// struct fields at the offsets atRows and atVectors select the size.
func (f Fields) Each(most Size, atRows, atVectors int, body func(name string, s Size)) {
	rows, vectors := f.Word(atRows), f.Word(atVectors)
	for r := most.Rows; r > 0; r-- {
		fewer := fmt.Sprintf("fewer_than_%d_rows", r)
		if r > 1 {
			f.CMPQ(rows, operand.U8(r))
			f.JNE(operand.LabelRef(fewer))
		}
		for v := most.Vectors; v > 0; v-- {
			narrower := fmt.Sprintf("rows_%d_fewer_than_%d_vectors", r, v)
			if v > 1 {
				f.CMPQ(vectors, operand.U8(v))
				f.JNE(operand.LabelRef(narrower))
			}
			body(fmt.Sprintf("%d_by_%d", r, v), Size{r, v})
			if v > 1 {
				f.Label(narrower)
			}
		}
		if r > 1 {
			f.Label(fewer)
		}
	}
}

package kernels

import "fmt"

// Fold computes the elementwise reduction dst = dst op src. Average is computed like Sum, and the caller divides at
// the end. Both slices must have the same length and hold whole elements of type t.
//
// The result depends only on the operands' bits, and not on the CPU, the length, the alignment or the order of the
// two operands. Ranks that reduce the same contributions in the same order therefore get bit-identical results on
// any hardware:
//
//   - Integers wrap around on overflow.
//   - Float16 and BFloat16 are computed in float32, then rounded to nearest even.
//   - A result that is not a number is the positive quiet NaN without payload, for Min and
//     Max too: a NaN on either side wins.
//   - Min and Max treat -0 as less than +0.
func Fold(op Op, t Type, dst, src []byte) {
	active.pick(op, t).fold(dst, src)
}

// FoldInto computes dst = a op b, as Fold does. dst may be a or b, but must not overlap them
// otherwise.
func FoldInto(op Op, t Type, dst, a, b []byte) {
	active.pick(op, t).into(dst, a, b)
}

// Folder returns the function that Fold calls for op and t, so that a loop can look it up once.
func Folder(op Op, t Type) func(dst, src []byte) {
	return active.pick(op, t).fold
}

// IntoFolder returns the function that FoldInto calls for op and t.
func IntoFolder(op Op, t Type) func(dst, a, b []byte) {
	return active.pick(op, t).into
}

// A kernel computes the elementwise reduction dst = a op b for one operator and element type. The three slices are
// equally long and hold whole elements.
type kernel func(dst, a, b []byte)

// A folder wraps a reduction kernel with argument checks, in its in-place form (fold) and its three-operand form
// (into).
type folder struct {
	fold func(dst, src []byte)
	into func(dst, a, b []byte)
}

func (k kernel) folder(t Type) folder {
	size := t.Size()
	return folder{
		fold: func(dst, src []byte) {
			if len(dst) != len(src) || len(dst)%size != 0 {
				panic(fmt.Sprintf("kernels: fold of %d bytes of %s into %d bytes: want equal lengths and whole elements", len(src), t, len(dst)))
			}
			k(dst, dst, src)
		},
		into: func(dst, a, b []byte) {
			if len(a) != len(b) || len(dst) != len(a) || len(a)%size != 0 {
				panic(fmt.Sprintf("kernels: fold of %d and %d bytes of %s into %d bytes: want equal lengths and whole elements", len(a), len(b), t, len(dst)))
			}
			k(dst, a, b)
		},
	}
}

package vec

import "github.com/gorun-ml/gorun/internal/sys/parallel"

// longFrom is the length from which an element-wise function is divided among threads, and into several kernel calls.
const longFrom = 1 << 16

// maxPerCall is the maximum number of elements per kernel call. Calls must be short, because assembly cannot be
// preempted: it blocks garbage collection and occupies what may be the rank's only CPU. Even a simple kernel can be
// slow, since the first access to new memory can take 10 µs per page.
const maxPerCall = 1 << 18

// pause lets the Go scheduler preempt the calling goroutine between kernel calls. A call into assembly is not a
// preemption point, but the prologue of a non-leaf function such as pause is.
//
//go:noinline
func pause() { nothing() }

//go:noinline
func nothing() {}

// blockLength is the unit in which threads divide the elements. It is a whole number of vectors and cache lines.
const blockLength = 1 << 10

// A long holds an element-wise kernel and its arguments, for slices that are long enough to be divided among
// threads. Exactly one of the kernel fields is set.
type long struct {
	unary     unary
	binary    binary
	scaled    scaled
	affine    affine
	dst, x, y []float32
	a, b      float32
}

func (l long) run() {
	parallel.For((len(l.dst)+blockLength-1)/blockLength, 2*parallel.Elements(len(l.dst)), l, long.blocks)
}

func (l long) blocks(_ *parallel.Thread, lo, hi int) {
	end := min(hi*blockLength, len(l.dst))
	for i := lo * blockLength; i < end; i += maxPerCall {
		l.call(i, min(maxPerCall, end-i))
		pause()
	}
}

// call runs the kernel on n elements, starting at i.
func (l *long) call(i, n int) {
	switch {
	case l.unary != nil:
		l.unary(&l.dst[i], &l.x[i], n)
	case l.binary != nil:
		l.binary(&l.dst[i], &l.x[i], &l.y[i], n)
	case l.scaled != nil:
		l.scaled(&l.dst[i], &l.x[i], l.a, n)
	default:
		l.affine(&l.dst[i], &l.x[i], l.a, l.b, n)
	}
}

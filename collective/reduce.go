package collective

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
)

// AllReduce is like [Comm.AllReduce], but runs on l, concurrently with operations on the communicator's other
// lanes.
func (l *Lane) AllReduce(x kernels.Vector, op kernels.Op) error {
	return l.AllReduceNamed("", x, op)
}

// AllReduceNamed is like AllReduce, but labels the operation in errors with name, such as "bucket conv2.w".
func (l *Lane) AllReduceNamed(name string, x kernels.Vector, op kernels.Op) error {
	l.lock()
	defer l.mu.Unlock()
	c := call{kind: allReduce, typ: x.Type, op: op, size: len(x.Bytes), name: name}
	return l.allReduce(&c, x)
}

// allReduce runs one all-reduce. The lane must be locked.
func (l *Lane) allReduce(c *call, x kernels.Vector) error {
	if err := l.checkReduction(c, x); err != nil {
		return err
	}
	prog, tag, err := l.begin(c)
	if err != nil {
		return err
	}
	if l.sharing(c) {
		return l.end(c, tag, fault{-1, l.shared.allReduce(tag, x, c.op)})
	}
	f := l.exec.run(prog, tag, kernels.Folder(c.op, c.typ), false, [2]view{even(x.Bytes, c.typ.Size(), prog.chunks)})
	if f.err == nil && c.op == kernels.Average {
		kernels.Divide(x, l.comm.Size())
	}
	return l.end(c, tag, f)
}

// Reduce is like [Comm.Reduce], but runs on l, concurrently with operations on the communicator's other lanes.
func (l *Lane) Reduce(x kernels.Vector, op kernels.Op, root int) error {
	l.lock()
	defer l.mu.Unlock()
	c := call{kind: reduce, typ: x.Type, op: op, root: root, size: len(x.Bytes)}
	if err := l.checkReduction(&c, x); err != nil {
		return err
	}
	prog, tag, err := l.begin(&c)
	if err != nil {
		return err
	}
	f := l.exec.run(prog, tag, kernels.Folder(op, x.Type), false, [2]view{even(x.Bytes, x.Type.Size(), prog.chunks)})
	if f.err == nil && op == kernels.Average && root == l.comm.rank {
		kernels.Divide(x, l.comm.Size())
	}
	return l.end(&c, tag, f)
}

// ReduceScatter is like [Comm.ReduceScatter], but runs on l, concurrently with operations on the communicator's
// other lanes.
func (l *Lane) ReduceScatter(dst, src kernels.Vector, op kernels.Op) error {
	l.lock()
	defer l.mu.Unlock()
	n, part := l.comm.Size(), len(dst.Bytes)
	c := call{kind: reduceScatter, typ: src.Type, op: op, size: len(src.Bytes)}
	if err := l.checkReduction(&c, src); err != nil {
		return err
	}
	if err := l.checkParts(&c, "src", src, "dst", dst, n); err != nil {
		return err
	}
	prog, tag, err := l.begin(&c)
	if err != nil {
		return err
	}
	work := src.Bytes
	if !l.sharing(&c) || overlapsOthers(dst.Bytes, src.Bytes, l.comm.rank*part) {
		work = l.room(len(src.Bytes))
		copy(work, src.Bytes)
	}
	if l.sharing(&c) {
		return l.end(&c, tag, fault{-1, l.shared.reduceScatter(tag, dst, kernels.Vector{Type: src.Type, Bytes: work}, op)})
	}
	f := l.exec.run(prog, tag, kernels.Folder(op, src.Type), false, [2]view{even(work, src.Type.Size(), prog.chunks)})
	if f.err == nil {
		copy(dst.Bytes, work[l.comm.rank*part:])
		if op == kernels.Average {
			kernels.Divide(dst, n)
		}
	}
	return l.end(&c, tag, f)
}

// overlapsOthers reports whether dst overlaps src anywhere but at this rank's own part, which starts at byte own.
// Other ranks may still be reading their parts when dst is written.
func overlapsOthers(dst, src []byte, own int) bool {
	d, s := uintptr(unsafe.Pointer(unsafe.SliceData(dst))), uintptr(unsafe.Pointer(unsafe.SliceData(src)))
	return d < s+uintptr(len(src)) && s < d+uintptr(len(dst)) && d != s+uintptr(own)
}

// Barrier is like [Comm.Barrier], but runs on l, concurrently with operations on the communicator's other lanes.
func (l *Lane) Barrier() error {
	l.lock()
	defer l.mu.Unlock()
	c := call{kind: barrier}
	prog, tag, err := l.begin(&c)
	if err != nil {
		return err
	}
	if l.sharing(&c) {
		return l.end(&c, tag, fault{-1, l.shared.barrier(tag)})
	}
	return l.end(&c, tag, l.exec.run(prog, tag, nil, true, [2]view{}))
}

// invalid returns the error for a call with invalid arguments. Nothing has been sent at that point.
func (l *Lane) invalid(c *call, format string, args ...any) error {
	return l.wrap(c, c.tag(l.seq, l.history), fault{-1, fmt.Errorf(format, args...)})
}

func (l *Lane) checkReduction(c *call, x kernels.Vector) error {
	if c.op < kernels.Sum || c.op > kernels.Average {
		return l.invalid(c, "unknown reduction %d", c.op)
	}
	if x.Type.Known() && !c.op.Folds(x.Type) {
		return l.invalid(c, "%s is not supported for %s; use kernels.Sum or Average", c.op, x.Type)
	}
	return l.check(c, x)
}

// check verifies that x is a well-formed vector and that the root is a valid rank.
func (l *Lane) check(c *call, x kernels.Vector) error {
	if !x.Type.Known() {
		return l.invalid(c, "the vector has no element type; create it with kernels.Of")
	}
	if len(x.Bytes)%x.Type.Size() != 0 {
		return l.invalid(c, "the vector has %d bytes, not a multiple of %d, the size of a %s", len(x.Bytes), x.Type.Size(), x.Type)
	}
	if c.root < 0 || c.root >= l.comm.Size() {
		return l.invalid(c, "the root is rank %d, want 0 to %d", c.root, l.comm.Size()-1)
	}
	return nil
}

// checkParts verifies that whole has the same type as part and is n times as long.
func (l *Lane) checkParts(c *call, wholeName string, whole kernels.Vector, partName string, part kernels.Vector, n int) error {
	if whole.Type != part.Type {
		return l.invalid(c, "%s is %s but %s is %s: the types must match", wholeName, whole.Type, partName, part.Type)
	}
	if len(whole.Bytes) != n*len(part.Bytes) {
		return l.invalid(c, "%s has %d elements, want %d: %d ranks times the %d of %s", wholeName, whole.Len(), n*part.Len(), n, part.Len(), partName)
	}
	return nil
}

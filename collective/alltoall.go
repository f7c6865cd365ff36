package collective

import (
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// AllToAll is like [Comm.AllToAll], but runs on l, concurrently with operations on the communicator's other lanes.
func (l *Lane) AllToAll(dst, src kernels.Vector) error {
	l.lock()
	defer l.mu.Unlock()
	n := l.comm.Size()
	c := call{kind: allToAll, typ: src.Type, size: len(src.Bytes)}
	if err := l.check(&c, src); err != nil {
		return err
	}
	if err := l.checkParts(&c, "dst", dst, "src", src, 1); err != nil {
		return err
	}
	if src.Len()%n != 0 {
		return l.invalid(&c, "src has %d elements, which cannot be divided evenly among %d ranks; use AllToAllV", src.Len(), n)
	}
	prog, tag, err := l.begin(&c)
	if err != nil {
		return err
	}
	from, to := even(src.Bytes, src.Type.Size(), n), even(dst.Bytes, src.Type.Size(), n)
	return l.exchange(&c, prog, tag, from, to)
}

// AllToAllV is like [Comm.AllToAllV], but runs on l, concurrently with operations on the communicator's other
// lanes.
func (l *Lane) AllToAllV(dst kernels.Vector, dstCounts []int, src kernels.Vector, srcCounts []int) error {
	l.lock()
	defer l.mu.Unlock()
	c := call{kind: allToAllV, typ: src.Type}
	if err := l.check(&c, src); err != nil {
		return err
	}
	if dst.Type != src.Type {
		return l.invalid(&c, "dst is %s but src is %s: the types must match", dst.Type, src.Type)
	}
	if err := l.checkCounts(&c, "dst", dst, "dstCounts", dstCounts); err != nil {
		return err
	}
	if err := l.checkCounts(&c, "src", src, "srcCounts", srcCounts); err != nil {
		return err
	}
	if rank := l.comm.rank; dstCounts[rank] != srcCounts[rank] {
		return l.invalid(&c, "rank %d sends itself %d elements and expects %d", rank, srcCounts[rank], dstCounts[rank])
	}
	prog, tag, err := l.begin(&c)
	if err != nil {
		return err
	}
	size := src.Type.Size()
	return l.exchange(&c, prog, tag, uneven(src.Bytes, l.cut(0, srcCounts, size)), uneven(dst.Bytes, l.cut(1, dstCounts, size)))
}

// exchange runs an all-to-all. The parameter from is the send buffer, and to is the receive buffer. For AllToAllV,
// empty messages are sent too, so that ranks whose counts disagree detect the mismatch.
func (l *Lane) exchange(c *call, prog *program, tag transport.Tag, from, to view) error {
	rank := l.comm.rank
	copy(to.bytes(rank, rank+1), from.bytes(rank, rank+1))
	return l.end(c, tag, l.exec.run(prog, tag, nil, c.kind == allToAllV, [2]view{from, to}))
}

// checkCounts verifies that counts has one non-negative entry per rank and sums to the length of x.
func (l *Lane) checkCounts(c *call, name string, x kernels.Vector, countsName string, counts []int) error {
	if len(counts) != l.comm.Size() {
		return l.invalid(c, "%s has %d entries, want one for each of %d ranks", countsName, len(counts), l.comm.Size())
	}
	sum := 0
	for r, n := range counts {
		if n < 0 {
			return l.invalid(c, "%s[%d] is %d: must not be negative", countsName, r, n)
		}
		sum += n
	}
	if sum != x.Len() {
		return l.invalid(c, "%s has %d elements, but %s adds up to %d", name, x.Len(), countsName, sum)
	}
	return nil
}

// hash returns a 16-bit hash of counts, which is used to detect ranks that passed different counts.
func hash(counts []int) uint16 {
	h := digest(counts)
	return uint16(h ^ h>>16)
}

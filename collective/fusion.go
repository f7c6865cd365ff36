package collective

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
)

// Named is a vector with a name, as passed to [Comm.AllReduceAll]. The name appears in error messages.
type Named struct {
	Name string
	kernels.Vector
}

const (
	// shortBytes is the size of the largest vector that is fused with others. Up to this size, copying a vector in
	// and out costs less than a separate operation.
	shortBytes = 16 << 10
	// packBytes is the size of the fusion buffer. At this size, the fixed overhead per operation is negligible.
	packBytes = 1 << 20
)

// AllReduceAll is like [Comm.AllReduceAll], but runs on l, concurrently with operations on the communicator's other
// lanes.
func (l *Lane) AllReduceAll(xs []Named, op kernels.Op) error {
	l.lock()
	defer l.mu.Unlock()
	for i := range xs {
		c := xs[i].reduction(op, 0)
		if err := l.checkReduction(&c, xs[i].Vector); err != nil {
			return err
		}
	}
	like := signature(xs)
	for rest := xs; len(rest) > 0; {
		n, err := l.reduceShort(rest, op, like)
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	for i := range xs {
		if x := &xs[i]; !x.short() {
			c := x.reduction(op, like)
			if err := l.allReduce(&c, x.Vector); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *Named) short() bool { return len(x.Bytes) <= shortBytes }

func (x *Named) reduction(op kernels.Op, hash uint16) call {
	return call{kind: allReduce, typ: x.Type, op: op, size: len(x.Bytes), hash: hash, name: x.Name}
}

// reduceShort copies the small vectors (up to shortBytes) in a prefix of xs into the fusion buffer and all-reduces
// them as one operation. It returns the length of the prefix. The argument like is a hash of all vectors in the
// call (see signature), which must be equal on all ranks.
func (l *Lane) reduceShort(xs []Named, op kernels.Op, like uint16) (n int, err error) {
	if l.pack == nil {
		if l.pack, err = l.comm.Alloc(packBytes); err != nil {
			return 0, fmt.Errorf("all-reduce of %d vectors: %w", len(xs), err)
		}
	}
	n, typ := fusiblePrefix(xs)
	if typ == 0 {
		return n, nil
	}
	packed := l.pack[:0]
	for i := range xs[:n] {
		if x := &xs[i]; x.short() {
			packed = append(packed, x.Bytes...)
		}
	}
	all := Named{Name: xs[0].Name, Vector: kernels.Vector{Type: typ, Bytes: packed}}
	c := all.reduction(op, like)
	if err := l.allReduce(&c, all.Vector); err != nil {
		if e, ok := errors.AsType[*Error](err); ok {
			e.Name = names(xs[:n])
		}
		return 0, err
	}
	for i := range xs[:n] {
		if x := &xs[i]; x.short() {
			packed = packed[copy(x.Bytes, packed):]
		}
	}
	return n, nil
}

// fusiblePrefix returns the length of the longest prefix of xs whose small vectors (up to shortBytes) have the same
// element type and together fit in the fusion buffer. It also returns that type, or 0 if there are no small
// vectors.
func fusiblePrefix(xs []Named) (n int, typ kernels.Type) {
	used := 0
	for i := range xs {
		x := &xs[i]
		if !x.short() {
			continue
		}
		used += len(x.Bytes)
		if typ != 0 && typ != x.Type || used > packBytes {
			return i, typ
		}
		typ = x.Type
	}
	return len(xs), typ
}

// signature returns a hash of the names, types and lengths of xs (FNV-1a). It is used to detect ranks that passed
// different vectors.
func signature(xs []Named) uint16 {
	const prime = 16777619
	h := uint32(2166136261)
	for i := range xs {
		x := &xs[i]
		for k := range len(x.Name) {
			h = (h ^ uint32(x.Name[k])) * prime
		}
		h = (h ^ uint32(x.Type)<<8) * prime // shifted so that it cannot collide with a byte of a name
		h = (h ^ uint32(len(x.Bytes))) * prime
	}
	return uint16(h ^ h>>16)
}

// names formats the names of xs for an error message.
func names(xs []Named) string {
	const most = 8
	var all []string
	for _, x := range xs[:min(most, len(xs))] {
		all = append(all, x.Name)
	}
	if len(xs) > most {
		all = append(all, fmt.Sprintf("… (%d in all)", len(xs)))
	}
	return strings.Join(all, ", ")
}

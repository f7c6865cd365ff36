package weights

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/kernels"
)

// A Snapshot copies tensors into the process's own memory, for a model that must outlive changes to its files. A
// mapping can't do that: it shows what is written to the file later, and faults if the file is truncated.
//
// The copies are read through the file descriptor, so the files' pages don't count toward resident memory as well.
// Reading stops at the first error, which Err returns. The zero value is an empty snapshot.
type Snapshot struct {
	encoder encoder
	blocks  []*block
	err     error
}

// A Copier is a model's weights, which can be read through a Snapshot instead of a mapping.
type Copier interface {
	CopyInto(*Snapshot)
}

// A block is the memory of one tensor. It is outside the Go heap, because the collector lets garbage grow to the
// size of the live heap, which would double the memory of a model.
type block struct {
	data  []byte
	users int
}

// blocks lists the blocks of all open snapshots. Equal tensors share a block, so that several adapters in one
// process need only one copy of their base model.
var blocks struct {
	sync.Mutex
	open []*block
}

// Read converts the named floating-point tensor of s to float32, and stores it in the given slice.
func (c *Snapshot) Read(s *Set, name string, to []float32) { c.read(s.tensors[name], kernels.Of(to)) }

// Tensor returns a copy of the named floating-point tensor of s, in the type that s.As(t) would give it. The copy is
// read-only, and valid until Close.
func (c *Snapshot) Tensor(s *Set, name string, t kernels.Type) (kernels.Vector, error) {
	x := s.tensors[name]
	t = x.typeAs(t)
	data, err := ram.Map(t.Bytes(x.Data.Len()))
	if err != nil {
		return kernels.Vector{}, fmt.Errorf("the tensor %q %w: use a smaller model or weight type", name, err)
	}
	c.read(x, kernels.Vector{Type: t, Bytes: data})
	b := share(data)
	c.blocks = append(c.blocks, b)
	return kernels.Vector{Type: t, Bytes: b.data}, c.err
}

// share returns a block with the contents of data, and takes ownership of data.
func share(data []byte) *block {
	blocks.Lock()
	defer blocks.Unlock()
	for _, b := range blocks.open {
		if bytes.Equal(b.data, data) {
			ram.Unmap(data)
			b.users++
			return b
		}
	}
	b := &block{data, 1}
	blocks.open = append(blocks.open, b)
	return b
}

func (c *Snapshot) read(x tensor, to kernels.Vector) {
	if c.err != nil {
		return
	}
	c.encoder.w = bytes.NewBuffer(to.Bytes[:0])
	c.err = x.convert(to.Type)(&c.encoder)
	c.encoder.w = nil
}

// Err returns the first error in reading, such as a file that was modified after it was opened.
func (c *Snapshot) Err() error { return c.err }

// Close releases the copies.
func (c *Snapshot) Close() {
	blocks.Lock()
	defer blocks.Unlock()
	for _, b := range c.blocks {
		if b.users--; b.users == 0 {
			ram.Unmap(b.data)
		}
	}
	blocks.open = slices.DeleteFunc(blocks.open, func(b *block) bool { return b.users == 0 })
	c.blocks = nil
}

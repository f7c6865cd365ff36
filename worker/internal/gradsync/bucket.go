package gradsync

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A bucket is a group of gradients that are all-reduced together. They are contiguous in one buffer, in the order
// in which the backward pass completes them.
type bucket struct {
	name    string
	memory  []byte // the original allocation
	data    []float32
	wire    kernels.Vector // the low-precision copy that is sent, if any
	pending int            // gradients still missing in this step
	left    int            // initial value of pending
	due     bool           // to be all-reduced after the backward pass
}

// sent returns the buffer that is all-reduced for the bucket: its low-precision copy if it has one, and otherwise
// its float32 gradients.
func (b *bucket) sent() kernels.Vector {
	if b.wire.Type != 0 {
		return b.wire
	}
	return kernels.Of(b.data)
}

// Buckets maps each gradient to a bucket and an offset. The layout is fixed for a session.
//
//	backward order   b3  w3 | b2   w2 | b1   w1  loss
//	                 bucket0  bucket1   bucket2
//
// The last bucket also holds the summed loss and statistics such as those of batch normalization.
// If gradients are sent in lower precision or bypass host memory, it holds only those values.
type Buckets struct {
	list   []bucket
	of     []int // parameter -> bucket, or -1 if it is in none
	grads  []tensor.Tensor
	loss   *float32
	stats  []float32
	wire   kernels.Type // 0 for float32
	memory Allocator
}

// An Allocator provides bucket memory that a transport may access directly.
type Allocator interface {
	Alloc(bytes int) ([]byte, error)
	Free(p []byte) error
}

// A Layout describes the gradients and statistics that go into buckets.
type Layout struct {
	Params     []tensor.Tensor
	Order      []int        // parameter indices in the order in which their gradients become ready
	Unbucketed []int        // parameters whose gradients get no place in a bucket
	Stats      int          // number of statistics that are summed with the loss
	Wire       kernels.Type // type in which gradients are sent, or 0 for float32

	lossApart bool // the loss gets a bucket of its own
}

// MaxBytes returns an upper bound on the total size of the gradients in a Pool, however they are grouped into buckets.
func (c Layout) MaxBytes() int {
	bytes, typ := bucketStride, cmp.Or(c.Wire, kernels.Float32)
	for i, t := range c.Params {
		if !slices.Contains(c.Unbucketed, i) {
			bytes += typ.Bytes(t.Data.Len()) + bucketStride
		}
	}
	return bytes
}

// NewBuckets groups the gradients of c into buckets within the limits l, and allocates them from m.
func NewBuckets(c Layout, l Limits, m Allocator) (*Buckets, error) {
	params, order, typ := c.Params, c.Order, kernels.Float32
	if c.Wire != 0 {
		typ = c.Wire
	}
	if len(order) != len(params) {
		return nil, fmt.Errorf("the backward pass produces %d gradients for %d parameters", len(order), len(params))
	}
	b := &Buckets{of: make([]int, len(params)), grads: make([]tensor.Tensor, len(params)), wire: c.Wire, memory: m}
	var sizes []int // in elements
	dense := make([]int, 0, len(order))
	for _, p := range order {
		if slices.Contains(c.Unbucketed, p) {
			b.of[p] = -1
			b.grads[p] = tensor.Tensor{Name: params[p].Name, Shape: params[p].Shape}
			continue
		}
		dense = append(dense, p)
	}
	for _, p := range dense {
		n := params[p].Data.Len()
		last := len(sizes) - 1
		if last < 0 || typ.Bytes(sizes[last]+n) > l.of(last) {
			sizes = append(sizes, 0)
			b.list = append(b.list, bucket{name: params[p].Name})
			last++
		}
		b.of[p] = last
		sizes[last] += n
		b.list[last].left++
	}
	if len(dense) == 0 || c.Wire != 0 || c.lossApart { // the loss gets its own bucket
		sizes, b.list = append(sizes, 0), append(b.list, bucket{name: "loss"})
	}
	sizes[len(sizes)-1] += 1 + c.Stats
	for i := range b.list {
		if i == len(b.list)-1 {
			typ = kernels.Float32
		}
		size := typ.Bytes(sizes[i])
		p, err := m.Alloc(size)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("bucket %d of %d bytes: %w", i, size, err), b.Free())
		}
		k := &b.list[i]
		k.memory, p = p, p[:size]
		if typ == kernels.Float32 {
			k.data = kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: p})
			continue
		}
		k.wire, k.data = kernels.Vector{Type: c.Wire, Bytes: p}, make([]float32, sizes[i])
	}
	at := make([]int, len(sizes))
	for _, p := range dense {
		k, n := b.of[p], params[p].Data.Len()
		b.grads[p] = tensor.Tensor{Name: params[p].Name, Shape: params[p].Shape, Data: kernels.Of(b.list[k].data[at[k] : at[k]+n])}
		at[k] += n
	}
	last := b.list[len(b.list)-1].data
	last = last[len(last)-1-c.Stats:]
	b.loss, b.stats = &last[0], last[1:]
	return b, nil
}

// Len returns the number of buckets.
func (b *Buckets) Len() int { return len(b.list) }

// Of returns the bucket that holds a parameter's gradient, or -1 if none does.
func (b *Buckets) Of(param int) int { return b.of[param] }

// Grads returns the gradient of each parameter. The tensors alias the buckets, and have no data if Of returns -1.
func (b *Buckets) Grads() []tensor.Tensor { return b.grads }

// Gradients returns the part of bucket i that holds gradients.
func (b *Buckets) Gradients(i int) []float32 {
	data := b.list[i].data
	if i == len(b.list)-1 {
		data = data[:len(data)-1-len(b.stats)]
	}
	return data
}

// Free releases the buckets' memory. Later calls do nothing.
func (b *Buckets) Free() error {
	var errs []error
	for i := range b.list {
		if k := &b.list[i]; k.memory != nil {
			errs = append(errs, b.memory.Free(k.memory))
			k.memory, k.data, k.wire = nil, nil, kernels.Vector{}
		}
	}
	b.grads, b.loss, b.stats = nil, nil, nil
	return errors.Join(errs...)
}

// begin resets the buckets for a new step.
func (b *Buckets) begin() {
	for i := range b.list {
		b.list[i].pending, b.list[i].due = b.list[i].left, false
	}
	*b.loss = 0
	clear(b.stats)
}

// bind makes m write its gradients directly into the buckets.
func (b *Buckets) bind(m Binder) {
	grads := make([][]float32, len(b.grads))
	for i, g := range b.grads {
		if b.of[i] >= 0 {
			grads[i] = kernels.As[float32](g.Data)
		}
	}
	m.BindGradients(grads)
}

// add copies a parameter's gradient into its bucket if first is set, and otherwise adds it to the gradient
// accumulated there. It skips the copy if grad is already in the bucket.
func (b *Buckets) add(param int, grad []float32, first bool) {
	dst := kernels.As[float32](b.grads[param].Data)
	if first {
		if len(grad) > 0 && &grad[0] == &dst[0] {
			return
		}
		copy(dst, grad)
		return
	}
	kernels.Fold(kernels.Sum, kernels.Float32, b.grads[param].Data.Bytes, kernels.Of(grad).Bytes)
}

// full marks a parameter's gradient as final. It returns the bucket's index if the bucket is complete, and -1
// otherwise.
func (b *Buckets) full(param int) int {
	k := b.of[param]
	b.list[k].pending--
	if b.list[k].pending > 0 {
		return -1
	}
	return k
}

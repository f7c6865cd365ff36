package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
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

// buckets maps each gradient to a bucket and an offset. The layout is fixed for a session.
//
//	backward order   b3  w3 | b2   w2 | b1   w1  loss
//	                 bucket0  bucket1   bucket2
//
// The last bucket also holds the summed loss and the statistics of an Observer, such as those of batch
// normalization. If gradients are sent in lower precision or bypass host memory, it holds only those values and no
// gradients.
type buckets struct {
	list   []bucket
	of     []int // parameter -> bucket, or -1 for a sparse gradient
	grads  []Tensor
	loss   *float32
	seen   []float32
	wire   kernels.Type // 0 for float32
	memory allocator
}

// An allocator provides bucket memory that a transport may access directly.
type allocator interface {
	Alloc(bytes int) ([]byte, error)
	Free(p []byte) error
}

// bucketLimits holds the maximum sizes in bytes of the first gradient bucket and of the rest. A single gradient may
// exceed them.
type bucketLimits struct {
	first int // in bytes; small, so that communication starts early
	rest  int
}

// of returns the size limit of bucket i.
func (l bucketLimits) of(i int) int {
	if i == 0 {
		return l.first
	}
	return l.rest
}

// bucketContents describes the gradients and statistics that newBuckets lays out in all-reduce buckets.
type bucketContents struct {
	params []Tensor
	order  []int        // order in which gradients become ready
	sparse []int        // parameters whose gradients are not bucketed
	seen   int          // number of Observer statistics
	wire   kernels.Type // type in which gradients are sent, or 0 for float32
	apart  bool         // gradients are reduced separately from the loss
}

func newBuckets(c bucketContents, l bucketLimits, m allocator) (*buckets, error) {
	params, order, typ := c.params, c.order, kernels.Float32
	if c.wire != 0 {
		typ = c.wire
	}
	if len(order) != len(params) {
		return nil, fmt.Errorf("the backward pass produces %d gradients for %d parameters", len(order), len(params))
	}
	b := &buckets{of: make([]int, len(params)), grads: make([]Tensor, len(params)), wire: c.wire, memory: m}
	var sizes []int // in elements
	dense := make([]int, 0, len(order))
	for _, p := range order {
		if slices.Contains(c.sparse, p) {
			b.of[p] = -1
			b.grads[p] = Tensor{Name: params[p].Name, Shape: params[p].Shape}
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
	if len(dense) == 0 || c.wire != 0 || c.apart { // the loss gets its own bucket
		sizes, b.list = append(sizes, 0), append(b.list, bucket{name: "loss"})
	}
	sizes[len(sizes)-1] += 1 + c.seen
	for i := range b.list {
		if i == len(b.list)-1 {
			typ = kernels.Float32
		}
		size := typ.Bytes(sizes[i])
		p, err := m.Alloc(size)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("bucket %d of %d bytes: %w", i, size, err), b.free())
		}
		k := &b.list[i]
		k.memory, p = p, p[:size]
		if typ == kernels.Float32 {
			k.data = kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: p})
			continue
		}
		k.wire, k.data = kernels.Vector{Type: c.wire, Bytes: p}, make([]float32, sizes[i])
	}
	at := make([]int, len(sizes))
	for _, p := range dense {
		k, n := b.of[p], params[p].Data.Len()
		b.grads[p] = Tensor{Name: params[p].Name, Shape: params[p].Shape, Data: kernels.Of(b.list[k].data[at[k] : at[k]+n])}
		at[k] += n
	}
	last := b.list[len(b.list)-1].data
	last = last[len(last)-1-c.seen:]
	b.loss, b.seen = &last[0], last[1:]
	return b, nil
}

// gradients returns the part of bucket i that holds gradients.
func (b *buckets) gradients(i int) []float32 {
	data := b.list[i].data
	if i == len(b.list)-1 {
		data = data[:len(data)-1-len(b.seen)]
	}
	return data
}

// free releases the buckets' memory. Later calls do nothing.
func (b *buckets) free() error {
	var errs []error
	for i := range b.list {
		if k := &b.list[i]; k.memory != nil {
			errs = append(errs, b.memory.Free(k.memory))
			k.memory, k.data, k.wire = nil, nil, kernels.Vector{}
		}
	}
	b.grads, b.loss, b.seen = nil, nil, nil
	return errors.Join(errs...)
}

// begin resets the buckets for a new step.
func (b *buckets) begin() {
	for i := range b.list {
		b.list[i].pending, b.list[i].due = b.list[i].left, false
	}
	*b.loss = 0
	clear(b.seen)
}

// bind makes m write its gradients directly into the buckets. The returned function undoes that.
func (b *buckets) bind(m GradientBinder) (release func()) {
	grads := make([][]float32, len(b.grads))
	for i, g := range b.grads {
		if b.of[i] >= 0 {
			grads[i] = kernels.As[float32](g.Data)
		}
	}
	m.BindGradients(grads)
	return func() { m.BindGradients(nil) }
}

// add copies a parameter's gradient into its bucket if first is set, and otherwise adds it to the gradient
// accumulated there. It skips the copy if grad is already in the bucket.
func (b *buckets) add(param int, grad []float32, first bool) {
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
func (b *buckets) full(param int) int {
	k := b.of[param]
	b.list[k].pending--
	if b.list[k].pending > 0 {
		return -1
	}
	return k
}

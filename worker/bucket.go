package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// bucket is a run of gradients that are reduced together, back to back in one buffer in the
// order in which the backward pass finishes them.
type bucket struct {
	name    string
	memory  []byte // as it was allocated
	data    []float32
	wire    kernels.Vector // what is sent, where that isn't data
	pending int            // gradients still missing in this step
	left    int            // what pending starts from
	due     bool           // to be added up when the pass is over
}

// sent is what other ranks get of it.
func (b *bucket) sent() kernels.Vector {
	if b.wire.Type != 0 {
		return b.wire
	}
	return kernels.Of(b.data)
}

// buckets is the fixed layout of a session: which bucket and where each gradient goes.
//
//	backward order   b3  w3 | b2   w2 | b1   w1  loss
//	                 bucket0  bucket1   bucket2
//
// The last bucket also has the sum of the losses, and what an Observer has seen. Where
// gradients are sent in fewer bits, or don't pass through the host, it has nothing else.
type buckets struct {
	list   []bucket
	of     []int // parameter -> bucket, or -1 where its gradient is sparse
	grads  []Tensor
	loss   *float32
	seen   []float32
	wire   kernels.Type // 0 for that of data
	memory memory
}

// memory is where buckets lie: a transport may reach it directly.
type memory interface {
	Alloc(bytes int) ([]byte, error)
	Free(p []byte) error
}

// limits is how large buckets become, where a gradient alone isn't larger.
type limits struct {
	first int // bytes: small, so that communication begins early
	rest  int
}

// of is the limit of bucket i.
func (l limits) of(i int) int {
	if i == 0 {
		return l.first
	}
	return l.rest
}

// contents is what goes into buckets.
type contents struct {
	params []Tensor
	order  []int        // in which their gradients come
	sparse []int        // those whose gradients go elsewhere
	seen   int          // numbers of an Observer
	wire   kernels.Type // of gradients on their way, or 0 for float32
	apart  bool         // the gradients are added up elsewhere than the loss
}

func newBuckets(c contents, l limits, m memory) (*buckets, error) {
	params, order, typ := c.params, c.order, kernels.Float32
	if c.wire != 0 {
		typ = c.wire
	}
	if len(order) != len(params) {
		return nil, fmt.Errorf("the backward pass makes %d gradients for %d parameters", len(order), len(params))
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
	if len(dense) == 0 || c.wire != 0 || c.apart { // one for the loss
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

// gradients is what bucket i has of them.
func (b *buckets) gradients(i int) []float32 {
	data := b.list[i].data
	if i == len(b.list)-1 {
		data = data[:len(data)-1-len(b.seen)]
	}
	return data
}

// free gives the memory back, once.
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

// begin readies the buckets for a step.
func (b *buckets) begin() {
	for i := range b.list {
		b.list[i].pending, b.list[i].due = b.list[i].left, false
	}
	*b.loss = 0
	clear(b.seen)
}

// bind has m leave its gradients in the buckets, and returns the way back.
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

// add takes over a gradient: the first of a step replaces, later ones accumulate. One that
// lies where it belongs stays there.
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

// full notes that a parameter's gradient is final and returns its bucket once that is
// complete, else -1.
func (b *buckets) full(param int) int {
	k := b.of[param]
	b.list[k].pending--
	if b.list[k].pending > 0 {
		return -1
	}
	return k
}

package gradsync

import (
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

type noMemory struct{ left int }

var errNoMemory = errors.New("no memory")

func (n *noMemory) Alloc(bytes int) ([]byte, error) {
	n.left--
	if n.left < 0 {
		return nil, errNoMemory
	}
	return transport.Pages(bytes)
}

func (n *noMemory) Free([]byte) error { n.left++; return nil }

// If an allocation fails, the buckets allocated so far are freed.
func TestBucketsWithoutMemory(t *testing.T) {
	params := []tensor.Tensor{{Name: "a", Data: kernels.Of(make([]float32, 4))}, {Name: "b", Data: kernels.Of(make([]float32, 4))}}
	n := &noMemory{left: 1}
	if _, err := NewBuckets(Layout{Params: params, Order: []int{0, 1}}, Limits{16, 16}, n); !errors.Is(err, errNoMemory) {
		t.Fatal(err)
	}
	if n.left != 0 { // the failed allocation made it -1, and freeing the first bucket added 1
		t.Errorf("%d allocations are left, want all but the refused", n.left)
	}
	b, err := NewBuckets(Layout{Params: params, Order: []int{0, 1}}, Limits{16, 16}, &noMemory{left: 2})
	if err != nil || len(b.list) != 2 {
		t.Fatal(b, err)
	}
	if err := errors.Join(b.Free(), b.Free()); err != nil {
		t.Error(err)
	}
}

func TestBucketLimits(t *testing.T) {
	var params []tensor.Tensor
	for range 6 {
		params = append(params, tensor.Tensor{Name: "p", Data: kernels.Of(make([]float32, 4))})
	}
	b, err := NewBuckets(Layout{Params: params, Order: []int{5, 4, 3, 2, 1, 0}}, Limits{First: 16, Rest: 48}, &noMemory{left: 9})
	if err != nil {
		t.Fatal(err)
	}
	var sizes []int
	for _, k := range b.list {
		sizes = append(sizes, len(k.data))
	}
	if len(sizes) != 3 || sizes[0] != 4 || sizes[1] != 12 || sizes[2] != 8+1 {
		t.Errorf("buckets of %v elements, want 4, 12 and 9, the last with the loss", sizes)
	}
}

// With a 16-bit wire type, a bucket holds twice as many elements, and the loss gets its own bucket.
func TestBucketsOf16Bits(t *testing.T) {
	var params []tensor.Tensor
	for range 6 {
		params = append(params, tensor.Tensor{Name: "p", Data: kernels.Of(make([]float32, 4))})
	}
	b, err := NewBuckets(Layout{Params: params, Order: []int{5, 4, 3, 2, 1, 0}, Stats: 2, Wire: kernels.BFloat16}, Limits{First: 8, Rest: 24}, &noMemory{left: 9})
	if err != nil {
		t.Fatal(err)
	}
	var sizes, sent []int
	for _, k := range b.list {
		sizes, sent = append(sizes, len(k.data)), append(sent, len(k.wire.Bytes))
	}
	if !slices.Equal(sizes, []int{4, 12, 8, 3}) || !slices.Equal(sent, []int{8, 24, 16, 0}) {
		t.Errorf("buckets have %v elements and send %v bytes of 16 bits", sizes, sent)
	}
}

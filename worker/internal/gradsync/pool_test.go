package gradsync

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
)

// trackingAllocator is an allocator that tracks the memory that has not been freed.
type trackingAllocator map[*byte]int

func (l trackingAllocator) Alloc(bytes int) ([]byte, error) {
	p := make([]byte, bytes)
	l[unsafe.SliceData(p)] = bytes
	return p, nil
}

func (l trackingAllocator) Free(p []byte) error {
	if l[unsafe.SliceData(p)] != len(p) {
		return fmt.Errorf("%d bytes are freed, but were not allocated with that size", len(p))
	}
	delete(l, unsafe.SliceData(p))
	return nil
}

// TestBucketsUseReservedMemory repeatedly divides the same gradients into buckets, as successive sessions do,
// sometimes with a different layout than before.
func TestBucketsUseReservedMemory(t *testing.T) {
	given := trackingAllocator{}
	pool := NewPool(given)
	sizes := []int{1000, 5000, 70_000, 4096}
	pool.Reserve(4*(1000+5000+70_000+4096)+len(sizes)*bucketStride, nil)
	pool.reserving.Wait()
	whole := len(given)
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var buckets [][]byte
		for from := 0; from < len(sizes); {
			to := from + 1 + random.IntN(len(sizes)-from)
			bytes := 0
			for _, n := range sizes[from:to] {
				bytes += n * kernels.Float32.Size()
			}
			p, err := pool.Alloc(bytes)
			if err != nil || len(p) != bytes {
				t.Fatalf("%d bytes, want %d: %v", len(p), bytes, err)
			}
			for i := range p {
				p[i] = byte(len(buckets) + 1)
			}
			buckets, from = append(buckets, p), to
		}
		if n := len(given) - whole; n >= len(sizes) {
			t.Fatalf("%d buffers were allocated beyond the reservation", n)
		}
		for i, p := range buckets {
			if p[0] != byte(i+1) || p[len(p)-1] != byte(i+1) {
				t.Fatalf("bucket %d overlaps another", i)
			}
			if err := pool.Free(p); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := pool.Close(); err != nil || len(given) > 0 {
		t.Errorf("%d buffers were not freed: %v", len(given), err)
	}
}

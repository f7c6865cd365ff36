package worker

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
)

// ledgered is an allocator that tracks the memory that has not been freed.
type ledgered map[*byte]int

func (l ledgered) Alloc(bytes int) ([]byte, error) {
	p := make([]byte, bytes)
	l[unsafe.SliceData(p)] = bytes
	return p, nil
}

func (l ledgered) Free(p []byte) error {
	if l[unsafe.SliceData(p)] != len(p) {
		return fmt.Errorf("%d bytes are given back that were not given out so", len(p))
	}
	delete(l, unsafe.SliceData(p))
	return nil
}

// TestBucketsAreOfReservedMemory repeatedly divides the same gradients into buckets, as successive sessions do,
// sometimes with a different layout than before.
func TestBucketsAreOfReservedMemory(t *testing.T) {
	given := ledgered{}
	s := &bucketPool{allocator: given}
	sizes := []int{1000, 5000, 70_000, 4096}
	s.reserve(4*(1000+5000+70_000+4096)+len(sizes)*bucketStride, nil)
	s.reserving.Wait()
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
			p, err := s.Alloc(bytes)
			if err != nil || len(p) != bytes {
				t.Fatalf("%d bytes, want %d: %v", len(p), bytes, err)
			}
			for i := range p {
				p[i] = byte(len(buckets) + 1)
			}
			buckets, from = append(buckets, p), to
		}
		if n := len(given) - whole; n >= len(sizes) {
			t.Fatalf("%d further pieces of memory were taken", n)
		}
		for i, p := range buckets {
			if p[0] != byte(i+1) || p[len(p)-1] != byte(i+1) {
				t.Fatalf("bucket %d lies in another", i)
			}
			if err := s.Free(p); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.close(); err != nil || len(given) > 0 {
		t.Errorf("%d pieces of memory are left: %v", len(given), err)
	}
}

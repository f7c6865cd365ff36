package gemm

import (
	"math/rand/v2"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// atBorder copies x to memory that ends where no other may be read.
func atBorder[T float32 | uint16](t *testing.T, x []T) []T {
	page := os.Getpagesize()
	bytes := int(unsafe.Sizeof(x[0])) * len(x)
	pages := (bytes + page - 1) / page * page
	m, err := unix.Mmap(-1, 0, pages+page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(m) })
	if err := unix.Mprotect(m[pages:], unix.PROT_NONE); err != nil {
		t.Fatal(err)
	}
	y := unsafe.Slice((*T)(unsafe.Pointer(&m[pages-bytes])), len(x))
	copy(y, x)
	return y
}

// A product reads nothing behind its matrices, of any width and depth.
func TestNothingBehindIsRead(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	for n := 1; n <= 50; n++ {
		for _, k := range []int{1, 2, 3, 9} {
			for _, l := range levels {
				p := random(r, 1+r.IntN(20), n, k)
				p.A, p.B = atBorder(t, p.A), atBorder(t, p.B)
				check(t, l.multiply, new(Workspace), p)
				check(t, l.multiply, &Workspace{FewRows: true}, p)
				p = halved(p)
				p.B16 = atBorder(t, p.B16)
				check(t, l.multiply, new(Workspace), p)
				check(t, l.multiply, &Workspace{FewRows: true}, p)
			}
		}
	}
}

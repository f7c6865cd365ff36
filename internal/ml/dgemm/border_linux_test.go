package dgemm

import (
	"math/rand/v2"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// guarded returns memory that lies between two inaccessible pages.
func guarded(t *testing.T) []float64 {
	page := os.Getpagesize()
	size := 32 * page
	m, err := unix.Mmap(-1, 0, size+2*page, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(m) })
	if err := unix.Mprotect(m[page:][:size], unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	return unsafe.Slice((*float64)(unsafe.Pointer(&m[page])), size/8)
}

func TestKernelsStayWithinMatrices(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	a, b, c := guarded(t), guarded(t), guarded(t)
	atBorder := func(memory, x []float64) []float64 {
		if r.IntN(4) > 0 {
			memory = memory[len(memory)-len(x):]
		}
		return memory[:copy(memory, x)]
	}
	for range 3000 {
		p := random(r, 1+r.IntN(50), 1+r.IntN(120), 1+r.IntN(9))
		p.A, p.B, p.C = atBorder(a, p.A), atBorder(b, p.B), atBorder(c, p.C)
		check(t, new(Workspace), p)
	}
}

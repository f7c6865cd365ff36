//go:build gpu && linux && amd64

package cuda

import (
	"errors"
	"fmt"
	"math"
	"os"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

// loadBLAS makes new streams use cuBLAS, or skips the test on a real GPU without it.
func (b *bench) loadBLAS() {
	library, fake := cudatest.Library(b.TB, os.Getenv)
	if !fake {
		library = ""
	}
	err := b.UseBLAS(library)
	if err != nil && !fake {
		b.Skipf("needs cuBLAS: %v", err)
	}
	b.must(err)
}

// replaceStream switches to a new stream until the test ends, and then checks that no cuBLASLt object has leaked.
func (b *bench) replaceStream() {
	old, before := b.stream, b.ask("fakeLtHeld")
	s, err := b.NewStream()
	b.must(err)
	b.stream = s
	b.Cleanup(func() {
		b.stream = old
		b.must(s.Close())
		if held := b.ask("fakeLtHeld") - before; held != 0 {
			b.Errorf("%d cuBLASLt objects leaked", held)
		}
	})
}

// integers returns n small random integers, whose products are exact with every Rounding.
func (b *bench) integers(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(b.IntN(9) - 4)
	}
	return x
}

// checkProductOptions checks an m × k × n product with every combination of transposes, beta, bias, ReLU and capture.
func checkProductOptions(b *bench, m, n, k int) {
	x, y, z, biases := b.integers(m*k), b.integers(k*n), b.integers(m*n), b.integers(n)
	base := Product{M: m, N: n, K: k, Alpha: 0.5, A: b.put(x), B: b.put(y), C: b.room(m * n), LDA: k, LDB: n, LDC: n, Bias: b.put(biases)}
	initial := b.put(z)
	for options := range 64 {
		p, bias := base, biases
		p.ReLU = options&1 != 0
		if options&2 != 0 {
			p.TransA, p.LDA = true, m
		}
		if options&4 != 0 {
			p.TransB, p.LDB = true, k
		}
		if options&8 != 0 {
			p.Bias, bias = 0, nil
		}
		if options&16 != 0 {
			p.Beta = -2
			b.must(b.stream.Copy(p.C, initial, m*n))
		} else {
			b.must(b.stream.Fill(p.C, float32(math.NaN()), m*n))
		}
		if options&32 != 0 {
			g, err := b.stream.Capture(func() error { return Multiply(b.stream, p) })
			b.must(err)
			b.must(firstError(b.stream.Replay(g), b.stream.Synchronize(), g.Close()))
		} else {
			b.must(Multiply(b.stream, p))
		}
		b.near(fmt.Sprintf("options %06b, %+v", options, p), b.get(p.C, m*n), p.reference(x, y, z, bias), 1e-6)
	}
}

func TestBLASMultipliesInPanels(t *testing.T) {
	b := start(t)
	b.loadBLAS()
	b.replaceStream()
	b.stream.blas.panels.floats, b.stream.blas.panels.tile = 320, 4
	for _, b.Rounding = range []Rounding{Exact, TF32} {
		for _, sizes := range [][3]int{{37, 16, 20}, {16, 38, 20}, {20, 16, 39}} {
			clear(b.stream.kernels)
			checkProductOptions(b, sizes[0], sizes[1], sizes[2])
			if _, copied := b.stream.kernels["arrange"]; copied != (b.Rounding != Exact) {
				t.Errorf("sizes %v, rounding %d: copied panels = %t", sizes, b.Rounding, copied)
			}
		}
	}
}

func TestBLASFusesEpilogue(t *testing.T) {
	b := start(t)
	b.loadBLAS()
	b.replaceStream()
	for b.Rounding = range roundings {
		checkProductOptions(b, 12, 20, 8)
	}
	if _, unfused := b.stream.kernels["finish"]; unfused && b.fake == 0 {
		t.Skip("the values are correct, but this cuBLASLt did not fuse every product")
	}
	for kernel := range b.stream.kernels {
		t.Errorf("kernel %s was launched, want cuBLASLt only", kernel)
	}
}

func TestBLASFallsBackToSecondPass(t *testing.T) {
	const notSupported, noAlgorithm = 15, ^uintptr(0)
	for name, prepare := range map[string]func(*bench){
		"no cuBLASLt":       func(b *bench) { b.blas.hasLt = false },
		"no algorithm":      func(b *bench) { b.failLt(noAlgorithm, 0) },
		"heuristic refuses": func(b *bench) { b.failLt(notSupported, 0) },
		"matmul refuses":    func(b *bench) { b.failLt(0, notSupported) },
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t)
			b.loadBLAS()
			prepare(b)
			b.replaceStream()
			checkProductOptions(b, 12, 20, 8)
			if _, ok := b.stream.kernels["finish"]; !ok {
				t.Error("kernel finish was not launched")
			}
		})
	}
}

func TestBLASReportsFailedEpilogue(t *testing.T) {
	const executionFailed = 13
	b := start(t)
	b.loadBLAS()
	b.failLt(0, executionFailed)
	b.replaceStream()
	p := Product{M: 4, N: 4, K: 4, A: b.room(16), B: b.room(16), C: b.room(16), LDA: 4, LDB: 4, LDC: 4, ReLU: true}
	if err := Multiply(b.stream, p); !errors.Is(err, ErrLaunch) {
		t.Errorf("got %v, want %v", err, ErrLaunch)
	}
}

// failLt makes the fake cuBLASLt return the given statuses until the test ends.
func (b *bench) failLt(heuristic, matmul uintptr) {
	if b.fake == 0 {
		b.Skip("needs the fake driver")
	}
	b.ask("fakeLtFail", heuristic, matmul)
	b.Cleanup(func() { b.ask("fakeLtFail", 0, 0) })
}

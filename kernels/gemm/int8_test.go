package gemm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// spreadOut returns n random values whose magnitudes differ by factors of up to a few hundred.
func spreadOut(r *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64() * math.Exp(r.NormFloat64()))
	}
	return x
}

// groupLargest returns the largest magnitude in the group of x that holds element i.
func groupLargest(x []float32, i int) float64 {
	group := x[i-i%groupSize : min(i-i%groupSize+groupSize, len(x))]
	return float64(max(slices.Max(group), -slices.Min(group)))
}

func TestQuantizeMatchesPureGo(t *testing.T) {
	x := spreadOut(rand.New(rand.NewPCG(1, 1)), 20*groupSize+5)
	clear(x[:2*groupSize])
	x[groupSize], x[2*groupSize], x[3*groupSize+31] = math.SmallestNonzeroFloat32, math.MaxFloat32, -1e30
	for _, limit := range []float32{math.MaxInt8, math.MaxInt16} {
		got, want := make([]group, 21), make([]group, 21)
		inGo.quantize(want, x, limit)
		for _, l := range levels {
			l.quantize(got, x, limit)
			if !slices.Equal(got, want) {
				t.Errorf("%s, limit %g:\n got %v\nwant %v", l.name, limit, got, want)
			}
		}
	}
}

func TestInt8MatrixIsCloseToItsSource(t *testing.T) {
	const k, n = 70, 19
	columns, rows := spreadOut(rand.New(rand.NewPCG(2, 2)), k*n), make([]float32, k*n)
	for i, v := range columns {
		rows[i%k*n+i/k] = v
	}
	m := new(Quantizer).Quantize(columns, k, n, true)
	if !slices.Equal(m.blocks, new(Quantizer).Quantize(rows, k, n, false).blocks) {
		t.Error("a matrix is quantized differently if it is stored transposed")
	}
	for j := range n {
		want := columns[j*k:][:k]
		for i := range want {
			if got := m.At(i, j); !approx.Equal(got, want[i], 0.004*groupLargest(want, i)) {
				t.Fatalf("row %d, column %d is %g, want %g", i, j, got, want[i])
			}
		}
	}
}

func TestInt8Multiply(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	for round := range 33 {
		rows, k, n := round%11, 1+r.IntN(130), 1+r.IntN(170)
		a, b, bias := spreadOut(r, rows*k), spreadOut(r, k*n), spreadOut(r, n)
		if round%2 == 0 {
			bias = nil
		}
		if round == 1 { // the largest integer sums
			a, b = slices.Repeat([]float32{math.MaxInt16}, len(a)), slices.Repeat([]float32{-math.MaxInt8}, len(b))
		}
		m := new(Quantizer).Quantize(b, k, n, false)
		for _, l := range levels {
			c := spreadOut(r, rows*n)
			l.multiplyInt8(new(Workspace), m, c, a, bias, 1)
			for at, got := range c {
				row := a[at/n*k:][:k]
				var want, bound float64
				if bias != nil {
					want = float64(bias[at%n])
				}
				for i := range k {
					weight := float64(m.At(i, at%n))
					want += float64(row[i]) * weight
					bound += groupLargest(row, i) * math.Abs(weight) / 60000
				}
				if !approx.Equal(float64(got), want, bound+1e-6*math.Abs(want)) {
					t.Fatalf("%s, %d × %d × %d: element %d is %g, want %g ± %g", l.name, rows, k, n, at, got, want, bound)
				}
			}
		}
	}
}

func TestInt8RowsAreIndependent(t *testing.T) {
	const rows, k, n = 11, 500, 1000 // large enough for several threads
	r := rand.New(rand.NewPCG(4, 4))
	a, m := spreadOut(r, rows*k), (&Quantizer{Threads: 3}).Quantize(spreadOut(r, k*n), k, n, true)
	w, all, one := new(Workspace), make([]float32, rows*n), make([]float32, n)
	m.Multiply(w, all, a, nil, 3)
	for i := range rows {
		m.Multiply(w, one, a[i*k:][:k], nil, 1)
		if !slices.Equal(one, all[i*n:][:n]) {
			t.Errorf("row %d differs when it is multiplied alone, on one thread", i)
		}
	}
	if allocations := testing.AllocsPerRun(3, func() { m.Multiply(w, all, a, nil, 1) }); allocations > 0 {
		t.Errorf("a multiplication allocates %g times", allocations)
	}
}

// The portable kernel is left out, because it may round a product before adding it.
func TestInt8KernelsGiveTheSameBits(t *testing.T) {
	r := rand.New(rand.NewPCG(6, 6))
	for rows := 1; rows <= 9; rows++ {
		k, n := 65+r.IntN(100), rows*int8Cols-r.IntN(int8Cols)
		a, bias, m := spreadOut(r, rows*k), spreadOut(r, n), new(Quantizer).Quantize(spreadOut(r, k*n), k, n, false)
		got, want := make([]float32, rows*n), make([]float32, rows*n)
		m.Multiply(new(Workspace), want, a, bias, 1)
		for _, l := range levels {
			l.multiplyInt8(new(Workspace), m, got, a, bias, 1)
			if l.kind != portable && !slices.Equal(got, want) {
				t.Errorf("%d × %d × %d: %s differs from %s", rows, k, n, l.name, fastest.name)
			}
		}
	}
}

func TestInt8KeepsValuesThatAreNotFinite(t *testing.T) {
	for _, bad := range []float32{float32(math.NaN()), math.Float32frombits(0xffffffff), float32(math.Inf(-1))} {
		for _, l := range levels {
			for _, operands := range [][2][]float32{{{1, bad}, {0, 0}}, {{0, 0}, {bad, 1}}} {
				c := make([]float32, 1)
				l.multiplyInt8(new(Workspace), new(Quantizer).Quantize(operands[1], 2, 1, false), c, operands[0], nil, 1)
				if c[0]-c[0] == 0 {
					t.Errorf("%s: %v times %v is %g", l.name, operands[0], operands[1], c[0])
				}
			}
		}
	}
}

// BenchmarkInt8 multiplies by 140 MB of weights, as a decoding step of a small language model does.
func BenchmarkInt8(b *testing.B) {
	const k, n, count = 576, 1536, 150
	r := rand.New(rand.NewPCG(5, 5))
	weights := spreadOut(r, k*n)
	var q Quantizer
	var all []*Int8Matrix
	for range count {
		all = append(all, q.Quantize(weights, k, n, true))
	}
	for _, rows := range []int{1, 4, 8, 64} {
		b.Run(fmt.Sprint(rows, "rows"), func(b *testing.B) {
			w, a, c := new(Workspace), spreadOut(r, rows*k), make([]float32, rows*n)
			b.SetBytes(count * k * n * 17 / 16)
			for b.Loop() {
				for _, m := range all {
					m.Multiply(w, c, a, nil, 1)
				}
			}
		})
	}
}

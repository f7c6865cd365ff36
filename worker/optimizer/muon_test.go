package optimizer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

func always(worker.Tensor) bool { return true }

// relativeError returns ‖got − want‖ / ‖want‖.
func relativeError(got, want []float64) float64 {
	var off, size float64
	for i, w := range want {
		off += (got[i] - w) * (got[i] - w)
		size += w * w
	}
	return math.Sqrt(off / size)
}

func widened(x []float32) (wide []float64) {
	for _, v := range x {
		wide = append(wide, float64(v))
	}
	return wide
}

// TestTrajectoriesAreTorchs compares Muon with torch's code in float64. This test compares it with that code as it is
// shipped, whose iterations round to 8 bits.
func TestMuonMatchesTorchUpToBFloat16(t *testing.T) {
	x := numbers(1)
	params, o := x.tensors(), optimizers["muon"].make()
	initial := widened(floats(params[0]))
	if _, err := o.Init(params); err != nil {
		t.Fatal(err)
	}
	moved := func(w []float64) (by []float64) {
		for i, from := range initial {
			by = append(by, w[i]-from)
		}
		return by
	}
	golden := readGolden(t)[muonAsShipped]
	for step := 1; step <= 20; step++ {
		if err := o.Step(optimizers["muon"].rate, params, x.tensors()); err != nil {
			t.Fatal(err)
		}
		if want := golden[step]; want != nil || step == 20 {
			if off := relativeError(moved(widened(floats(params[0]))), moved(want)); !(off < 0.05) {
				t.Errorf("after step %d the change of the matrix differs from torch's by %.3g of its norm, want less than 0.05", step, off)
			}
		}
	}
}

// plainNewtonSchulz is the textbook iteration in float64, X = a·X + b·(XXᵀ)·X + c·(XXᵀ)²·X.
func plainNewtonSchulz(x []float64, rows, cols, steps int) []float64 {
	norm := 0.0
	for _, v := range x {
		norm = math.Hypot(norm, v)
	}
	for i := range x {
		x[i] /= norm
	}
	for range steps {
		gram := make([]float64, rows*rows)
		for i := range gram {
			for k := range cols {
				gram[i] += x[i/rows*cols+k] * x[i%rows*cols+k]
			}
		}
		timesGram := func(y []float64) []float64 {
			product := make([]float64, len(y))
			for i, g := range gram {
				for k := range cols {
					product[i/rows*cols+k] += g * y[i%rows*cols+k]
				}
			}
			return product
		}
		once := timesGram(x)
		for i, twice := range timesGram(once) {
			x[i] = 3.4445*x[i] - 4.775*once[i] + 2.0315*twice
		}
	}
	return x
}

// randomMatrix returns a sum of outer products, each of which is decay times as large as the previous one.
func randomMatrix(rows, cols int, decay float64) []float32 {
	random := rand.New(rand.NewPCG(uint64(rows), uint64(cols)))
	x, v := make([]float32, rows*cols), make([]float64, cols)
	for k := range min(rows, cols) {
		for j := range v {
			v[j] = random.NormFloat64() * math.Pow(decay, float64(k))
		}
		for i := range rows {
			u := random.NormFloat64()
			for j := range v {
				x[i*cols+j] += float32(u * v[j])
			}
		}
	}
	return x
}

func TestNewtonSchulzMatchesPlainIteration(t *testing.T) {
	var s newtonSchulz // is reused, as in training
	for _, c := range []struct {
		rows, cols, steps int
		decay, tolerance  float64
	}{
		{37, 90, 5, 1, 1e-5},
		{90, 37, 5, 1, 1e-5},
		{48, 48, 5, 1, 1e-5},
		{1, 9, 5, 1, 1e-5},
		{9, 1, 5, 1, 1e-5},
		{20, 33, 7, 1, 1e-5},
		{259, 260, 1, 1, 1e-5}, // wide strips
		// Five iterations multiply the smallest singular values by 485, and the rounding errors with them.
		{40, 100, 5, 0.7, 2e-4},
		{100, 40, 5, 0, 2e-4}, // rank 1
	} {
		x := randomMatrix(c.rows, c.cols, c.decay)
		want := plainNewtonSchulz(widened(x), c.rows, c.cols, c.steps)
		s.run(x, c.rows, c.cols, c.steps, [3]float64{3.4445, -4.775, 2.0315}, 1e-7)
		if off := relativeError(widened(x), want); !(off < c.tolerance) {
			t.Errorf("%+v: the relative error is %.3g", c, off)
		}
	}
}

func TestNewtonSchulzSameBitsForAnyThreads(t *testing.T) {
	var s newtonSchulz
	initial := randomMatrix(170, 150, 1)
	paralleltest.SameBits(t, "170×150", func() []float32 {
		x := slices.Clone(initial)
		s.run(x, 170, 150, 2, [3]float64{3.4445, -4.775, 2.0315}, 1e-7)
		return x
	})
}

// muonUpdate returns the change of a zero weight in one step, with a learning rate of 1.
func muonUpdate(t *testing.T, o *Muon, shape []int, use tensor.Use, grad []float32) []float32 {
	t.Helper()
	params := []worker.Tensor{{Name: "w", Shape: shape, Data: kernels.Of(make([]float32, len(grad)))}}
	m, err := o.Matrices().Select("w", shape, tensor.Uses{"w": use})
	if err != nil {
		t.Fatal(err)
	}
	o.Matrices().SetMatrices([]*tensor.Matrix{m})
	if _, err := o.Init(params); err != nil {
		t.Fatal(err)
	}
	if err := o.Step(1, params, []worker.Tensor{{Data: kernels.Of(grad)}}); err != nil {
		t.Fatal(err)
	}
	return floats(params[0])
}

func TestMuonUpdateDoesNotDependOnLayout(t *testing.T) {
	const out, in = 24, 6
	grad, transposed := randomMatrix(out, in, 1), make([]float32, out*in)
	for i, g := range grad {
		transposed[i%in*out+i/in] = g
	}
	for _, adjust := range []RateAdjustment{MatchRMSAdamW, Original, SpectralUnclamped} {
		want := muonUpdate(t, &Muon{AdjustRate: adjust}, []int{out, in}, tensor.Use{Hidden: true}, grad)
		if filters := muonUpdate(t, &Muon{AdjustRate: adjust}, []int{out, 2, 1, 3}, tensor.Use{Hidden: true}, grad); !slices.Equal(filters, want) {
			t.Errorf("adjustment %d: filters change by %v, and the same matrix by %v", adjust, filters, want)
		}
		got := muonUpdate(t, &Muon{AdjustRate: adjust}, []int{in, out}, tensor.Use{Hidden: true, InOut: true}, transposed)
		for i, w := range want {
			if g := got[i%in*out+i/in]; !approx.Close(float64(g), float64(w), 1e-5) {
				t.Fatalf("adjustment %d: element %d changes by %v if stored as in × out, and by %v as out × in", adjust, i, g, w)
			}
		}
	}
}

func TestMuonIgnoresZeroGradient(t *testing.T) {
	zeros := make([]float32, 12)
	if got := muonUpdate(t, &Muon{}, []int{3, 4}, tensor.Use{Hidden: true}, zeros); !slices.Equal(got, zeros) {
		t.Errorf("the weight changed by %v", got)
	}
}

func TestMuonRefusesSparseHiddenMatrix(t *testing.T) {
	x := numbers(1)
	params, o := x.tensors(), &Muon{Hidden: always}
	if _, err := o.Init(params); err != nil {
		t.Fatal(err)
	}
	err := o.StepRows(1, 1, params, x.tensors(), []*worker.Rows{{Width: 4}, nil, nil})
	if want := "the gradient of the hidden matrix w is sparse"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("StepRows = %v, want %q", err, want)
	}
}

// BenchmarkNewtonSchulz orthogonalizes matrices of examples/opticks and of GPT-2.
func BenchmarkNewtonSchulz(b *testing.B) {
	for _, shape := range [][2]int{{128, 128}, {128, 512}, {512, 128}, {768, 768}, {768, 3072}, {3072, 768}} {
		rows, cols := shape[0], shape[1]
		b.Run(fmt.Sprint(rows, "x", cols), func(b *testing.B) {
			var s newtonSchulz
			x := make([]float32, rows*cols)
			for i := range x {
				x[i] = rand.Float32() - 0.5
			}
			for b.Loop() {
				s.run(x, rows, cols, 5, [3]float64{3.4445, -4.775, 2.0315}, 1e-7)
			}
			n, m := float64(min(rows, cols)), float64(max(rows, cols))
			b.ReportMetric((6*n*n*m+14*n*n*n)*float64(b.N)/float64(b.Elapsed()), "GFLOPS")
		})
	}
}

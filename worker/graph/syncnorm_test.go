package graph_test

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/nn"
)

const normPixels, normClasses = 3 * 6 * 6, 4

func normNet(synchronised bool) nn.Net {
	return nn.Net{
		Input: nn.Shape{3, 6, 6},
		Layer: nn.Sequential{
			nn.Conv2D{Out: 5, Kernel: 3},
			nn.BatchNorm2D{},
			nn.ReLU{},
			nn.Conv2D{Out: 6, Kernel: 2},
			nn.BatchNorm2D{},
			nn.Flatten{},
			nn.Linear{Out: normClasses},
		},
		Loss:          nn.CrossEntropy{},
		Seed:          3,
		SyncBatchNorm: synchronised,
	}
}

// passed is what a Backward over some samples has come to.
type passed struct {
	loss  float64
	grads [][]float32
	seen  []float32
}

// pass has a model of rows rows go over samples; the rows beyond are padding.
func pass(net nn.Net, rows int, samples []int, sum func([]float32) error) (passed, error) {
	m, err := graph.Of(net)
	if err == nil {
		err = m.Compile(rows)
	}
	if err != nil {
		return passed{}, err
	}
	var _ worker.Summer = m
	m.SumBy(sum)
	in := m.Inputs()
	x, y := kernels.As[float32](in[0].Data), kernels.As[float32](in[1].Data)
	clear(m.Mask())
	for r, s := range samples {
		draw := rand.New(rand.NewPCG(uint64(s), 1))
		for i := range normPixels {
			x[r*normPixels+i] = float32(draw.NormFloat64()*(1+float64(s)) + float64(s%3))
		}
		y[r], m.Mask()[r] = float32(s%normClasses), 1
	}
	p := passed{grads: make([][]float32, len(m.Params()))}
	p.loss, err = m.Backward(func(param int, g []float32) { p.grads[param] = append([]float32(nil), g...) })
	p.seen = m.Observed()
	return p, err
}

// shares are ten samples on ranks that have room for four.
var shares = [][]int{{0, 1, 2, 3}, {4, 5, 6}, {7, 8, 9}}

func add(to, from []float32) []float32 {
	if to == nil {
		return append(to, from...)
	}
	for i, v := range from {
		to[i] += v
	}
	return to
}

// Three ranks with synchronised batch norms compute what one does with the whole batch; those
// without don't.
func TestSynchronisedBatchNorm(t *testing.T) {
	whole, err := pass(normNet(true), 10, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, nil)
	if err != nil {
		t.Fatal(err)
	}
	together := func(t *testing.T, synchronised bool) (differ float64) {
		var mu sync.Mutex
		all := passed{grads: make([][]float32, len(whole.grads))}
		collectivetest.Run(t, len(shares), func(t testing.TB, rank int, c *collective.Comm) {
			p, err := pass(normNet(synchronised), 4, shares[rank], func(x []float32) error { return c.AllReduce(kernels.Of(x), kernels.Sum) })
			if err != nil {
				t.Fatal(err)
			}
			mu.Lock()
			defer mu.Unlock()
			all.loss += p.loss
			all.seen = add(all.seen, p.seen)
			for i, g := range p.grads {
				all.grads[i] = add(all.grads[i], g)
			}
		})
		differ = approx.Diff(all.loss, whole.loss) / whole.loss
		for i, g := range append(whole.grads, whole.seen) {
			differ = max(differ, approx.MaxRelDiff(append(all.grads, all.seen)[i], g, 1))
		}
		return differ
	}
	if d := together(t, true); !(d <= 1e-5) {
		t.Errorf("with three ranks it differs by %g from one", d)
	}
	if d := together(t, false); d < 1e-3 {
		t.Errorf("without synchronisation it differs by %g only: this test shows nothing", d)
	}
}

// The error of a sum that fails is Backward's.
func TestBackwardEndsWithTheSum(t *testing.T) {
	gone := errors.New("rank 1 has gone")
	if _, err := pass(normNet(true), 4, shares[0], func([]float32) error { return gone }); !errors.Is(err, gone) {
		t.Errorf("got %v, want %v", err, gone)
	}
}

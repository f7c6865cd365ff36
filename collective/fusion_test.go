package collective_test

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
)

// AllReduceAll handles short and long vectors of mixed types that exceed one fusion buffer.
func TestAllReduceAll(t *testing.T) {
	for _, setup := range []collectivetest.Setup{{}, loopback(), memory()} {
		for _, n := range []int{1, 2, 3} {
			setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
				for round, op := range allOps {
					var xs []collective.Named
					var want []kernels.Vector
					for i := range 90 {
						s := shape{typ: allTypes[i/10%len(allTypes)], op: op, size: []int{0, 1, 4000, 300, 30_000}[(i+round)%5]}
						if i >= 70 {
							s.typ, s.size = kernels.Float64, 2048
						}
						xs = append(xs, collective.Named{Name: "x", Vector: s.in(rank)})
						want = append(want, vector(s.typ, s.size, func(i int) float64 { return reduced(op, n, i) }))
					}
					if err := c.Lane(round%2).AllReduceAll(xs, op); err != nil {
						t.Fatal(err)
					}
					for i, x := range xs {
						if err := differs(x.Vector, want[i]); err != nil {
							t.Fatalf("%s: vector %d: %v", op, i, err)
						}
					}
				}
				if err := c.AllReduceAll(nil, kernels.Sum); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// Ranks that pass different vectors with the same total length get a mismatch error.
func TestSeveralVectorsDiffer(t *testing.T) {
	both := func(first, second string, n int) []collective.Named {
		return []collective.Named{{Name: first, Vector: floats(n)}, {Name: second, Vector: floats(20 - n)}}
	}
	for name, odd := range map[string][]collective.Named{
		"names":   both("conv.w", "fc.b", 8),
		"order":   both("fc.w", "conv.w", 8),
		"lengths": both("conv.w", "fc.w", 12),
	} {
		for _, setup := range []collectivetest.Setup{{}, loopback()} {
			t.Run(name, func(t *testing.T) {
				var mu sync.Mutex
				var said []string
				setup.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
					xs := both("conv.w", "fc.w", 8)
					if rank == 1 {
						xs = odd
					}
					err := c.AllReduceAll(xs, kernels.Sum)
					if err == nil { // the other rank detected the mismatch first
						err = c.Barrier()
					}
					if !errors.Is(err, transport.ErrMismatch) {
						t.Errorf("got %v, want a mismatch", err)
					}
					mu.Lock()
					defer mu.Unlock()
					said = append(said, err.Error())
				})
				for _, want := range []string{"(conv.w, fc.w, 80 B float32 sum)", "vectors that differ in names, types or lengths"} {
					if !anyContains(said, want) {
						t.Errorf("nobody said %q, but:\n%s", want, strings.Join(said, "\n"))
					}
				}
			})
		}
	}
}

package topology

import (
	"fmt"
	"math"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// The simulator checks the formulas: what they choose must be nearly as fast as what it chooses itself.
func TestFormulasChooseAsTheSimulatorDoes(t *testing.T) {
	testsize.Long(t)
	for _, w := range []World{Uniform(40, 5), Uniform(64, 8), Uniform(128, 16), Uniform(160, 20), Uniform(96, 96), Uniform(90, 15), Uniform(80, 1)} {
		for _, l := range []Links{Gigabit(), TenGigabit()} {
			if len(w.ByHost()) == 1 {
				l = Loopback()
			}
			for _, kind := range []Kind{AllReduce, ReduceScatter, AllGather, Broadcast} {
				for _, bytes := range []int64{512, 16 << 10, 256 << 10, 4 << 20, 32 << 20} {
					w, c := w.indexed(), Collective{Kind: kind}
					simulated, computed := choose(w, c, bytes, simulateAll(w, c, bytes, l)), choose(w, c, bytes, predictAll(w, c, bytes, l))
					took := Estimate(w, computed.Algorithm, bytes, l)
					if off := math.Abs(math.Log2(float64(computed.Time) / float64(took))); float64(took) > 1.5*float64(simulated.Time) || off > 1 {
						t.Errorf("%s takes %v in the simulator, which chooses %s at %v", computed.Why, round(took), simulated.Name, round(simulated.Time))
					}
				}
			}
		}
	}
}

func TestLargeWorldsGetPlansWithFewPeers(t *testing.T) {
	for _, w := range []World{Uniform(48, 48), Uniform(384, 384), Uniform(10240, 1280)} {
		for _, kind := range []Kind{AllReduce, ReduceScatter, AllGather, Broadcast, Reduce} {
			for bytes := int64(64); bytes <= 1<<30; bytes *= 16 {
				c, peers := Select(w, Collective{Kind: kind}, bytes, TenGigabit()), map[int]bool{}
				for _, track := range c.Algorithm(w, 0).Tracks {
					for _, step := range track {
						peers[step.SendTo], peers[step.RecvFrom] = true, true
					}
				}
				if delete(peers, None); len(peers) > 28 {
					t.Errorf("%s: rank 0 has %d peers, want at most 28", c.Why, len(peers))
				}
			}
		}
	}
}

// BenchmarkSelectAtScale makes the choices of a rank in one generation: four operations in eight size classes each.
func BenchmarkSelectAtScale(b *testing.B) {
	for _, n := range []int{8, 32, 128, 512, 2048, 4096, 8192, 10240} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			for w := Uniform(n, n/8); b.Loop(); {
				for _, kind := range []Kind{AllReduce, ReduceScatter, AllGather, Broadcast} {
					for bytes := int64(2 << 10); bytes <= 32<<20; bytes *= 4 {
						Select(w, Collective{Kind: kind}, bytes, TenGigabit())
					}
				}
			}
		})
	}
}

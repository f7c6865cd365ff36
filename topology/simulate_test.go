package topology

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// exactly simulates all ranks, without approximations.
func exactly(w World, a Algorithm, bytes int64, l Links) float64 {
	return newTimeline(w, Plans(w, a), bytes, l).run(math.Inf(1))
}

// clusters returns link costs with and without racks, with few cores, and with and without splitting long messages.
func clusters(hosts int) []Links {
	racks := TenGigabit()
	racks.RackGBps, racks.Racks = 1.5, make([]int, hosts)
	for h := range racks.Racks {
		racks.Racks[h] = h / 4
	}
	cores := Gigabit()
	cores.Cores = 2
	whole := TenGigabit()
	whole.PieceBytes, whole.InlineBytes = 0, 0
	return []Links{TenGigabit(), racks, cores, whole, Loopback()}
}

// Simulating only a representative subset of ranks must give the same time as simulating all. Estimate uses no
// subset in small worlds, so the test calls findSymmetry directly.
func TestPartsOfAWorldStandForAllOfIt(t *testing.T) {
	worst := 0.0
	worlds := []World{Uniform(48, 48), Uniform(16, 4), Uniform(64, 8), Uniform(128, 16), Uniform(96, 12)}
	if testsize.Small() {
		worlds = worlds[:2]
	}
	for _, w := range worlds {
		w = w.indexed()
		for number, l := range clusters(len(w.ByHost())) {
			for _, bytes := range []int64{4, 4096, 40000, 1 << 20, 100e6} {
				if bytes < 4*int64(w.Size()) && w.Size() < 48 {
					continue // too few ranks to be representative
				}
				for _, n := range AlgorithmsFor(AllReduce) {
					a := n.Algorithm(0)
					turn, near, ok := findSymmetry(w, a, a(w, w.order()[0]), bytes, &l)
					if !ok {
						if n.Name == "ring" || n.Name == "direct" {
							t.Errorf("%v, links %d, %s: %s does not turn", w, number, size(bytes), n.Name)
						}
						continue
					}
					part := play(w, a, a(w, 0), near, &l, turn)
					got, want := part.run(math.Inf(1)), exactly(w, a, bytes, l)
					if !part.complete() {
						t.Errorf("%v, links %d, %s, %s: %d ranks do not stand for all", w, number, size(bytes), n.Name, turn.few)
					}
					// With fewer elements than ranks, the ranks differ, so the approximation adds a few elements.
					// That affects a direct exchange in small worlds. A direct exchange also depends on the order
					// in which concurrent senders reach a rack's uplink.
					tolerance := 0.01
					switch {
					case bytes < 4*int64(w.Size()):
						tolerance = 0.35
					case n.Name == "direct" && l.Racks != nil:
						tolerance = 0.05
					}
					if off := approx.Diff(got, want) / want; !(off <= tolerance) {
						t.Errorf("%v, links %d, %s, %s: %d ranks (%s) take %v, all take %v", w, number, size(bytes), n.Name,
							turn.few, size(near), duration(got), duration(want))
					} else if tolerance == 0.01 {
						worst = max(worst, off)
					}
				}
			}
		}
	}
	t.Logf("off by at most %.3f %% where all ranks do alike", 100*worst)
}

// For up to 128 ranks, Estimate matches a full simulation in both even and uneven layouts.
func TestEstimateIsExactWhereItMatters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 8))
	times := 6
	if testsize.Small() {
		times = 1
	}
	for _, a := range AlgorithmsFor(AllReduce) {
		for range times {
			n := 2 + random.IntN(127)
			w, l, bytes := layouts(n)[random.IntN(6)], clusters(n)[random.IntN(5)], int64(4)<<random.IntN(24)
			got, want := Estimate(w.World, a.Algorithm(0), bytes, l), duration(exactly(w.World, a.Algorithm(0), bytes, l))
			if !approx.Equal(float64(got), float64(want), 0.01*float64(want)) {
				t.Errorf("%d ranks, %s, %s, %s: %v, want %v", n, w.name, size(bytes), a.Name, got, want)
			}
		}
	}
}

// With pieces, a rank can forward a message before it has fully arrived, so a long message crosses a chain in
// little more than the time of one hop.
func TestPiecesArePassedOnAsTheyCome(t *testing.T) {
	w := Uniform(8, 8)
	l := Links{Remote: Link{10 * time.Microsecond, 1}, NICGBps: 1}
	hop := 10*time.Microsecond + 16*time.Millisecond
	if got := Estimate(w, BroadcastChain(0, 1), 16e6, l); got != 7*hop {
		t.Errorf("whole: %v, want %v", got, 7*hop)
	}
	l.PieceBytes = 250e3 // a quarter of a millisecond
	want := hop + 6*(10*time.Microsecond+250*time.Microsecond)
	if got := Estimate(w, BroadcastChain(0, 1), 16e6, l); !approx.Equal(float64(got), float64(want), 0.01*float64(want)) {
		t.Errorf("in pieces: %v, want %v", got, want)
	}
}

// With enough cores, ranks do not slow each other down. With one core, they take turns.
func TestRanksTakeTurnsOnCores(t *testing.T) {
	w := Uniform(4, 1)
	l := Links{CopyGBps: 1, Overhead: 0}
	free := Estimate(w, Ring, 4e6, l)
	l.Cores = 1
	// Each of the 4 ranks sends and receives 6 messages of 1 MB.
	if got, want := Estimate(w, Ring, 4e6, l), 48*time.Millisecond; got != want {
		t.Errorf("on one core: %v, want %v", got, want)
	}
	l.Cores = 8
	if got := Estimate(w, Ring, 4e6, l); got > free {
		t.Errorf("on 8 cores: %v, on as many as it takes: %v", got, free)
	}
}

func TestThinnedRingsAreAboutAsLong(t *testing.T) {
	uneven := World{}
	hosts := 250
	if testsize.Small() {
		hosts = 100
	}
	for host := range hosts {
		for range 2 + host%2 {
			uneven.Hosts = append(uneven.Hosts, host)
		}
	}
	uneven = uneven.indexed()
	for _, bytes := range []int64{64 << 10, 64 << 20} {
		want := play(uneven, Ring, Ring(uneven, 0), bytes, new(TenGigabit()), symmetry{}).run(math.Inf(1))
		if got := extrapolate(uneven, Ring, bytes, TenGigabit(), math.Inf(1)); !approx.Equal(got, want, 0.1*want) {
			t.Errorf("%s: %v, want %v", size(bytes), duration(got), duration(want))
		}
	}
}

// Individually measured links are never identical. A large world must still count as symmetric, or every rank would
// simulate the whole world each time it chooses an algorithm.
func TestLinksThatAreAboutTheSameTurn(t *testing.T) {
	w, l := Uniform(256, 256).indexed(), TenGigabit()
	l.Pairs = map[[2]int]Link{}
	for h := range 256 {
		noise := 1 + 0.2*math.Sin(float64(h))
		l.Pairs[[2]int{h, h ^ 1}] = Link{time.Duration(noise * float64(l.Remote.Latency)), l.Remote.GBps / noise}
	}
	a := Algorithm(Ring)
	turn, _, ok := findSymmetry(w, a, a(w, 0), 1<<20, &l)
	if !ok {
		t.Fatal("a ring over 256 like hosts is played whole")
	}
	if got, want := play(w, a, a(w, 0), 1<<20, &l, turn).run(math.Inf(1)), exactly(w, a, 1<<20, l); !approx.Equal(got, want, 0.2*want) {
		t.Errorf("%d hosts take %v, all take %v", turn.few, duration(got), duration(want))
	}
	l.Pairs[[2]int{3, 2}] = Link{l.Remote.Latency, l.Remote.GBps / 10}
	if _, _, ok := findSymmetry(w, a, a(w, 0), 1<<20, &l); ok {
		t.Error("a slow link was overlooked")
	}
}

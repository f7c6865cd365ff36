package sweep

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func TestRungs(t *testing.T) {
	for text, want := range map[string]string{
		"": "[0]", "1:27": "[1 3 9 27]", "2:20": "[2 6 18 20]", "1:8:2": "[1 2 4 8]",
		"27": "[]", "0:9": "[]", "9:9": "[]", "1:9:1": "[]", "1:9:3:3": "[]", "1:x": "[]", "1:99999999999999999999": "[]",
	} {
		if rungs, _, err := parseRungs(text); fmt.Sprint(rungs) != want || (err != nil) != (want == "[]") {
			t.Errorf("--asha %s: %v, %v; want %s", text, rungs, err, want)
		}
	}
}

// ahead returns the number of trials at a rung that are better than the given one, and the number that have reached
// the rung.
func ahead(s *study, of *trial, rung int) (better, arrived int) {
	for _, t := range s.trials {
		if len(t.values) > rung || t.failed() && t.rung == rung {
			arrived++
		}
		if len(t.values) > rung && !t.failed() && t.values[rung] != of.values[rung] && t.values[rung] > of.values[rung] == s.Maximize {
			better++
		}
	}
	return better, arrived
}

// A study's invariants hold for any values, failures, early finishes and order of results.
func TestPropertiesOfAStudy(t *testing.T) {
	for seed := range uint64(150) {
		random := rand.New(rand.NewPCG(seed, 0))
		p := Plan{
			Args: []string{"0.0..1", "1..3"}, ASHA: []string{"1:27", "1:8:2", "2:3", ""}[seed%4],
			Maximize: seed%3 == 0, Sampler: Samplers()[seed/4%2], Seed: seed,
		}
		trials, slots, failures := 1+random.IntN(60), 1+random.IntN(6), random.Float64()*random.Float64()
		s, again := newStudy(t, p, trials), newStudy(t, p, trials)
		simulate(t, s, slots, func(*trial) event {
			if random.Float64() < failures {
				return valued(math.NaN())
			}
			e := valued(float64(random.IntN(50)))
			e.Finished = random.IntN(20) == 0
			return e
		}, func(e event) {
			if e.Event == promoted {
				tr := s.trials[e.Trial-1]
				if better, arrived := ahead(s, tr, tr.rung); better >= max(arrived/s.factor, 1) {
					t.Fatalf("seed %d: trial %d is promoted behind %d of %d", seed, e.Trial, better, arrived)
				}
			}
			if e.Event == created {
				if other, _ := again.next(); !slices.Equal(other.Point, e.Point) {
					t.Fatalf("seed %d: the same events lead to %v and to %v", seed, e.Point, other.Point)
				}
			}
			mustApply(t, again, e)
		})
		if len(s.trials) != trials || len(s.tried) != trials {
			t.Fatalf("seed %d: %d trials, %d different; want %d", seed, len(s.trials), len(s.tried), trials)
		}
		for _, tr := range s.trials {
			if !s.paused(tr) {
				continue
			}
			if !s.complete(s.best()) {
				t.Fatalf("seed %d: no trial is complete, and trial %d could go on", seed, tr.number)
			}
			ties := 0
			for _, other := range s.trials {
				if other != tr && len(other.values) > tr.rung && other.values[tr.rung] == tr.value() {
					ties++
				}
			}
			if better, arrived := ahead(s, tr, tr.rung); better+ties < arrived/s.factor {
				t.Fatalf("seed %d: trial %d stays behind %d of %d", seed, tr.number, better, arrived)
			}
		}
	}
}

func TestFewCheckpointsAreKept(t *testing.T) {
	const slots = 4
	s := newStudy(t, Plan{Args: []string{"0.0..1"}, ASHA: "1:9", Sampler: "random"}, 300)
	promotions, lost, gone := 0, 0, map[*trial]bool{}
	simulate(t, s, slots, func(tr *trial) event { return valued(tr.point[0]) }, func(e event) {
		kept, n := s.keeps(), 0
		for _, tr := range s.trials {
			if gone[tr] = gone[tr] || !kept[tr]; !gone[tr] {
				n++
			}
		}
		if most := 2*(runnersUp+slots) + slots + 1; n > most {
			t.Fatalf("%d checkpoints are kept, want %d at most", n, most)
		}
		if e.Event == promoted {
			promotions++
			if gone[s.trials[e.Trial-1]] {
				lost++
			}
		}
	})
	if lost > promotions/10 {
		t.Errorf("%d of %d promoted trials have lost their checkpoint, want a tenth at most", lost, promotions)
	}
}

func TestEachCombinationIsTriedOnce(t *testing.T) {
	for _, sampler := range Samplers() {
		s := newStudy(t, Plan{Args: []string{"a,b,c", "1..8log"}, Sampler: sampler}, 100)
		simulate(t, s, 2, func(tr *trial) event { return valued(tr.point[1]) }, func(event) {})
		if len(s.trials) != 24 || len(s.tried) != 24 {
			t.Errorf("%s: %d trials of %d combinations, want 24 of 24", sampler, len(s.trials), len(s.tried))
		}
	}
}

func TestTrialsThatFailAlike(t *testing.T) {
	for name, x := range map[string]struct {
		result func(value string, number int) event
		want   int // trials until the sweep gives up; 0 for never
	}{
		"but for their values": {func(v string, n int) event {
			return event{Event: failed, Kind: control.KindError, Cause: fmt.Sprint("no ", v, " at step ", n)}
		}, alikeFailures},
		"diverged": {func(string, int) event { return valued(math.NaN()) }, alikeDivergences},
		"differently": {func(_ string, n int) event {
			return event{Event: failed, Kind: control.KindError, Cause: []string{"this", "that"}[n%2]}
		}, 0},
		"but one": {func(_ string, n int) event {
			if n == 3 {
				return valued(1)
			}
			return valued(math.NaN())
		}, 0},
	} {
		s, got := newStudy(t, Plan{Args: []string{"sgd,adam", "0.0..1"}, Sampler: "tpe"}, 30), 0
		simulate(t, s, 1, func(tr *trial) event { return x.result(s.space.values(tr.point)[0], tr.number) }, func(event) {
			if got == 0 && s.hopeless() != nil {
				got = len(s.trials)
			}
		})
		if got != x.want {
			t.Errorf("%s: hopeless after %d trials, want %d", name, got, x.want)
		}
	}
}

// The ratio of two densities is meaningful only if each integrates to 1 and matches the distribution of its draws.
func TestDensityIsThatOfDraws(t *testing.T) {
	s, random := newStudy(t, Plan{Args: []string{"0.0..1", "a,b,c"}, Sampler: "tpe"}, 1), rand.New(rand.NewPCG(1, 1))
	m := parzen{dims: s.space.dims, width: firstWidth}
	m.add(point{0.05, 1.0 / 6}, 3)
	m.add(point{0.7, 0.5}, 1)
	const draws = 20000
	all, corner, drawn := 0.0, 0.0, 0.0
	for range draws {
		p := s.space.anywhere(random)
		all += m.density(p) / draws
		if p[0] < 0.2 && p[1] < 0.3 {
			corner += m.density(p) / draws
		}
		if p = m.draw(random); p[0] < 0.2 && p[1] < 0.3 {
			drawn += 1.0 / draws
		}
	}
	if !approx.Equal(all, 1, 0.03) || !approx.Equal(corner, drawn, 0.03) {
		t.Errorf("the mass is %.3f, want 1; that of a corner %.3f, which has %.3f of the draws", all, corner, drawn)
	}
}

package canary

import (
	"flag"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	r := Defaults()
	r.Shadow, r.Time = 10, time.Minute
	good := Evidence{Failed: Share{0, 500}, ServedFailed: Share{0, 4500}, Slower: Share{40, 450}, Disagreed: Share{9, 450}}
	with := func(change func(*Evidence)) Evidence { e := good; change(&e); return e }
	done := Stage{10, 500, time.Hour}
	for name, c := range map[string]struct {
		stage    Stage
		evidence Evidence
		weight   int
		why      string
	}{
		"good":               {done, good, 50, ""},
		"good at half":       {Stage{50, 500, time.Hour}, good, 100, ""},
		"few answers":        {Stage{10, 499, time.Hour}, good, 10, ""},
		"little time":        {Stage{10, 500, time.Second}, good, 10, ""},
		"few shadows":        {done, with(func(e *Evidence) { e.Disagreed = Share{0, 49} }), 10, ""},
		"few pairs":          {done, with(func(e *Evidence) { e.Slower = Share{0, 49} }), 10, ""},
		"perhaps failing":    {done, with(func(e *Evidence) { e.Failed.Count = 3 }), 10, ""},
		"perhaps slower":     {done, with(func(e *Evidence) { e.Slower.Count = 230 }), 10, ""},
		"perhaps another":    {done, with(func(e *Evidence) { e.Disagreed.Count = 50 }), 10, ""},
		"failing as the old": {done, with(func(e *Evidence) { e.Failed.Count, e.ServedFailed.Count = 50, 450 }), 50, ""},
		"failing":            {done, with(func(e *Evidence) { e.Failed.Count = 25 }), 0, "failed on 25 of 500 requests"},
		"slower":             {done, with(func(e *Evidence) { e.Slower.Count = 300 }), 0, "300 of 450 answers took over 2 times"},
		"another":            {done, with(func(e *Evidence) { e.Disagreed.Count = 90 }), 0, "on 20.0 % of the rows of 450 requests, where --canary-disagreement allows 10 %"},
	} {
		if weight, why := Decide(r, c.stage, c.evidence); weight != c.weight || !strings.Contains(why, c.why) {
			t.Errorf("%s: %d %%, %q, want %d %%, %q", name, weight, why, c.weight, c.why)
		}
	}
	r.Disagreement = 0
	if weight, _ := Decide(r, done, with(func(e *Evidence) { e.Disagreed.Count = 1 })); weight != RolledBack {
		t.Errorf("one disagreement where none may be: %d %%", weight)
	}
}

var seeds = flag.Uint64("seeds", 100, "simulated trials of each kind")

// world is two versions on one machine.
type world struct {
	servedFails, fails float64 // shares of the requests
	slower             float64 // times
	disagrees          float64
	noisy              bool
}

// simulate runs a trial with the default rules, and returns how it ends, after how many of the candidate's
// answers. Requests vary in size. A noisy machine is up to 50 times slower for spells, and stalls one
// version for some answers in a row.
func (w world) simulate(seed uint64) (weight, answers int) {
	random := rand.New(rand.NewPCG(seed, 28))
	r := Defaults()
	r.First, r.Shadow = 10, 10
	var now time.Time
	c, machine := newTally(r, now), 1.0
	var stalled [2]int
	for requests := 0; !c.over() && requests < 1e6; requests++ {
		tried := random.IntN(100) < c.stage.Weight
		took := 5e6 * math.Exp(random.NormFloat64()/2)
		if w.noisy {
			if random.IntN(50) == 0 {
				machine = math.Pow(50, random.Float64())
			}
			left := &stalled[int(one(tried))]
			if *left == 0 && random.IntN(30) == 0 {
				*left = 1 + random.IntN(5)
			}
			took *= machine
			if *left > 0 {
				took, *left = 100*took, *left-1
			}
		}
		if tried {
			answers++
			c.tried(random.Float64() < w.fails, time.Duration(took*w.slower))
		} else if c.served(random.Float64() < w.servedFails, time.Duration(took)); 100*random.Float64() < r.Shadow {
			c.shadowed(random.Float64() < w.fails, one(random.Float64() < w.disagrees))
		}
		c.decide(now)
	}
	return c.stage.Weight, answers
}

func TestAnEquallyGoodVersionIsPromoted(t *testing.T) {
	for name, w := range map[string]world{
		"quiet":                {slower: 1},
		"noisy":                {slower: 1, disagrees: 0.03, noisy: true},
		"both fail at times":   {servedFails: 0.02, fails: 0.02, slower: 1, noisy: true},
		"close to every limit": {fails: 0.0002, slower: 1.5, disagrees: 0.08, noisy: true},
	} {
		for seed := range *seeds {
			if weight, answers := w.simulate(seed); weight != Promoted {
				t.Errorf("%s, seed %d: at %d %% after %d answers", name, seed, weight, answers)
			}
		}
	}
}

func TestABadVersionIsRolledBackWithin1000Answers(t *testing.T) {
	for name, w := range map[string]world{
		"always fails":        {fails: 1, slower: 1},
		"fails on 2 %":        {fails: 0.02, slower: 1},
		"fails on 10 % for 2": {servedFails: 0.02, fails: 0.1, slower: 1},
		"4 times slower":      {slower: 4},
		"disagrees on 20 %":   {slower: 1, disagrees: 0.2},
	} {
		w.noisy = true
		most := 0
		for seed := range *seeds {
			weight, answers := w.simulate(seed)
			most = max(most, answers)
			if weight != RolledBack || answers > 1000 {
				t.Errorf("%s, seed %d: at %d %% after %d answers", name, seed, weight, answers)
			}
		}
		t.Logf("%s: back after %d answers at most", name, most)
	}
}

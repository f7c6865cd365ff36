package topology

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

// A Choice is the algorithm that [Select] chose, with the reason.
type Choice struct {
	ID        uint8  // as in Named
	Name      string // as in Named
	Algorithm Algorithm
	Time      time.Duration // predicted run time
	Why       string        // human-readable comparison with the runner-up
}

// margin is how many times faster an algorithm must be predicted to run for Select to choose it over one that comes
// earlier in the order of preference. Without it, small errors in the cost model would decide the choice.
const margin = 1.1

// smallWorld is the largest number of ranks for which Select builds the plans of all ranks for every candidate
// algorithm. In larger worlds, it first estimates lower bounds from a few ranks' plans.
const smallWorld = 8

// Select chooses an algorithm for collective c on the given number of bytes. It returns the first algorithm, in the
// order of [Algorithms], whose predicted time is within 10% of the best. It never chooses [ParameterServer]. The
// result depends only on the arguments, so ranks with the same Links make the same choice.
//
// Up to 32 ranks, Select simulates the candidates, which takes milliseconds, so callers should cache the result per
// size class. For more ranks, it uses formulas, and avoids the algorithms that connect all pairs of ranks.
func Select(w World, c Collective, bytes int64, l Links) Choice {
	if w.Size() > largeWorld {
		w.index = &index{byHost: w.ByHost()} // the formulas need no more
		return choose(w, c, bytes, predictAll(w, c, bytes, l))
	}
	w = w.indexed()
	return choose(w, c, bytes, simulateAll(w, c, bytes, l))
}

// predictAll returns the run time of each algorithm for c, in nanoseconds, according to the formulas.
func predictAll(w World, c Collective, bytes int64, l Links) (times []float64) {
	m := newModel(w, &l)
	for _, n := range AlgorithmsFor(c.Kind) {
		times = append(times, m.predict(n, float64(bytes)))
	}
	return times
}

// simulateAll returns the simulated run time of each algorithm for c, in nanoseconds. It simulates them in order of
// their lower bounds, and stops once the choice is certain. Those that cannot win get an infinite time.
func simulateAll(w World, c Collective, bytes int64, l Links) []float64 {
	candidates := AlgorithmsFor(c.Kind)
	times, least := make([]float64, len(candidates)), make([]float64, len(candidates))
	small := w.Size() <= smallWorld // estimating a bound would cost as much as building all plans
	scripts := make([]*script, len(candidates))
	for i, n := range candidates {
		a := n.Algorithm(c.Root)
		times[i] = math.Inf(1)
		if n.ID == parameterServer || n.ID == severalRings && !l.divided() {
			least[i] = math.Inf(1)
			continue
		}
		if small {
			scripts[i] = buildScript(w, a, a(w, w.order()[0]), bytes, &l, symmetry{})
			least[i] = scripts[i].least()
		} else {
			least[i] = lowerBound(w, a, bytes, l)
		}
	}
	best := math.Inf(1)
	for _, i := range simulationOrder(least) {
		if least[i] > margin*best {
			continue
		}
		if small {
			times[i] = start(scripts[i]).run(margin * best)
		} else {
			times[i] = simulate(w, candidates[i].Algorithm(c.Root), bytes, l, margin*best)
		}
		least[i] = times[i]
		if best = min(best, times[i]); decided(least, times, best) {
			break
		}
	}
	return times
}

// choose returns the first algorithm for c whose time is within the margin of the best.
func choose(w World, c Collective, bytes int64, times []float64) Choice {
	candidates, best := AlgorithmsFor(c.Kind), slices.Min(times)
	winner, next := -1, -1
	for i, took := range times {
		switch {
		case winner < 0 && took <= margin*best:
			winner = i
		case winner >= 0 && !math.IsInf(took, 1) && (next < 0 || took < times[next]):
			next = i
		}
	}
	n := candidates[winner]
	why := fmt.Sprintf("%v of %s on %v: %s %v", c.Kind, size(bytes), w, n.Name, round(duration(times[winner])))
	switch {
	case next >= 0:
		why += fmt.Sprintf(", %s %v", candidates[next].Name, round(duration(times[next])))
	case len(candidates) > 1:
		why += ", the others are slower or only slightly faster"
	}
	return Choice{ID: n.ID, Name: n.Name, Algorithm: n.Algorithm(c.Root), Time: duration(times[winner]), Why: why}
}

// simulationOrder returns the order in which Select simulates the candidate algorithms. least holds the lower
// bounds on their run times. Candidates within a factor of margin of the smallest bound come first, in order of
// preference. The rest are sorted by bound.
func simulationOrder(least []float64) []int {
	near := margin * slices.Min(least)
	order := naturals(len(least))
	slices.SortStableFunc(order, func(i, j int) int {
		return cmp.Compare(max(least[i], near), max(least[j], near))
	})
	return order
}

// decided reports whether Select's choice is certain regardless of the remaining simulations. least holds the lower
// bounds on the candidates' run times. The choice is certain once an algorithm's simulated time is within a factor
// of margin of the smallest bound, and every algorithm earlier in the order of preference is known to be too slow.
func decided(least, times []float64, best float64) bool {
	good := margin * slices.Min(least)
	for i, took := range times {
		switch {
		case took <= good:
			return true
		case least[i] <= margin*best:
			return false
		}
	}
	return false
}

// size formats a byte count, as in "64 KiB" or "1.5 MiB".
func size(bytes int64) string {
	return bytesize.Binary(bytes, bytesize.FourDigits)
}

// round rounds d to three significant digits.
func round(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}

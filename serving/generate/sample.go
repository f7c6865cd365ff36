package generate

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// choice holds a request's sampling settings.
type choice struct {
	temperature, topP, minP float64
	topK                    int
	random                  *rand.Rand
}

// minTemperature is the temperature below which decoding is greedy.
const minTemperature = 1e-6

// A candidate is a token with its unnormalized probability.
type candidate struct {
	weight float32
	token  int32
}

// before orders candidates by descending probability, and breaks ties by token ID.
func (c candidate) before(d candidate) bool {
	return c.weight > d.weight || c.weight == d.weight && c.token < d.token
}

// A sampler holds one thread's buffers for sampling.
type sampler struct {
	candidates []candidate
	banned     []int // tokens that the next draw must not choose
	before     []float32
}

// Values that sampler.draw returns instead of a token if the logits are not finite or all tokens are banned.
const (
	notFinite = -1
	allBanned = -2
)

// draw samples a token and overwrites logits. As in transformers, it applies the temperature, top-k, top-p and
// min-p in that order.
func (s *sampler) draw(logits []float32, c choice) int {
	if sum := float64(vec.Sum(logits)); math.IsNaN(sum) || math.IsInf(sum, 0) {
		return notFinite
	}
	ban := func(value float32) {
		for _, token := range s.banned {
			logits[token] = value
		}
	}
	ban(-math.MaxFloat32)
	most := vec.Max(logits)
	if most == -math.MaxFloat32 {
		return allBanned
	}
	if c.temperature < minTemperature || c.topK == 1 {
		return slices.Index(logits, most)
	}
	weights := logits
	ban(most) // keeps the arithmetic finite
	vec.Affine(weights, logits, 1, -most)
	vec.Scale(weights, weights, float32(1/c.temperature))
	total := float64(vec.ExpShifted(weights, weights, 0))
	if len(s.banned) > 0 {
		ban(0)
		total = float64(vec.Sum(weights))
	}
	byCount, byMass := c.topK > 0 && c.topK < len(weights), c.topP > 0 && c.topP < 1
	least := float32(0)
	if byMass && !byCount {
		// Tokens below this weight together have less mass than top-p excludes, so they can be skipped.
		least = float32((1 - c.topP) * total / float64(2*len(weights)))
	}
	kept := slices.Grow(s.candidates[:0], len(weights))
	for token, w := range weights {
		if w > least {
			kept = append(kept, candidate{w, int32(token)})
		}
	}
	s.candidates = kept
	if byCount {
		kept = likeliest(kept, float64(c.topK), count)
		total = mass(kept)
	}
	if byMass {
		kept = likeliest(kept, c.topP*total, mass)
	}
	if c.minP > 0 { // the likeliest token has weight 1
		kept = slices.DeleteFunc(kept, func(k candidate) bool { return float64(k.weight) < c.minP })
	}
	left := c.random.Float64() * mass(kept)
	for _, k := range kept {
		left -= float64(k.weight)
		if left < 0 {
			return int(k.token)
		}
	}
	return int(kept[len(kept)-1].token)
}

func count(all []candidate) float64 { return float64(len(all)) }

func mass(all []candidate) (sum float64) {
	for _, c := range all {
		sum += float64(c.weight)
	}
	return sum
}

// likeliest implements top-k and top-p filtering. The function measure returns the size of a set of candidates:
// their count for top-k, or their probability mass for top-p. The argument enough is k or the required mass.
// likeliest returns the smallest set of most likely candidates that reaches this size, in no particular order. It
// moves them to the front of the slice, in linear time (quickselect; Hoare 1961, Find).
func likeliest(all []candidate, enough float64, measure func([]candidate) float64) []candidate {
	in, out := 0, len(all) // all[:in] are kept, and all[out:] are not
	for in < out {
		at := in + partition(all[in:out])
		ahead := measure(all[in:at])
		if ahead >= enough && at > in {
			out = at
			continue
		}
		enough -= ahead + measure(all[at:at+1])
		if enough > 0 {
			in = at + 1
		} else {
			return all[:at+1]
		}
	}
	return all[:in]
}

// partition is the partition step of quickselect, with the middle candidate as the pivot. It moves the more likely
// candidates before the pivot and the others after it, and returns the pivot's new index.
func partition(all []candidate) (at int) {
	last := len(all) - 1
	all[last/2], all[last] = all[last], all[last/2]
	pivot := all[last]
	for i, c := range all[:last] {
		if c.before(pivot) {
			all[i], all[at] = all[at], c
			at++
		}
	}
	all[at], all[last] = pivot, all[at]
	return at
}

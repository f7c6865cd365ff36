package sizing

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/topology"
)

// Step breaks down the time of a step, in milliseconds. Total is the sum of the other fields.
type Step struct {
	Total     float64 `json:"total"`
	Compute   float64 `json:"compute"`   // forward and backward passes of the busiest stage
	Sums      float64 `json:"sums"`      // tensor-parallel all-reduces
	Bubble    float64 `json:"bubble"`    // time that the busiest stage waits for others
	Gradients float64 `json:"gradients"` // data-parallel all-reduce not hidden by the backward pass
	Update    float64 `json:"update"`    // the optimizer
}

// unhidden is the fraction of the gradient all-reduce that can never overlap with the backward pass: the last
// bucket.
const unhidden = 0.1

// work estimates the time of the forward and backward passes of one model chunk for one micro-batch. sums is the
// part of that time, in nanoseconds, that tensor-parallel all-reduces take.
func (j *job) work(index int) (w topology.Work, sums float64) {
	run := j.runs[index]
	sum := func(all []float64) (ns float64) {
		for _, numbers := range all {
			took, _ := j.allReduce(j.Split, 1, numbers, true)
			ns += took
		}
		sums += ns
		return ns
	}
	var forward, input, weights float64
	for i, l := range run {
		forward, input, weights = forward+l.Forward+sum(l.SumsForward), input+l.Input+sum(l.SumsBackward), weights+l.Weights
		if j.recomputes(run, i) {
			input += l.Again
		}
		if j.Accumulate > 1 || j.Stages > 1 {
			weights += l.dense() * j.addNS
		}
	}
	borders := run[0].In
	if index+1 < len(j.runs) {
		out := j.runs[index+1][0].In
		borders, w.Message = borders+out, j.message(j.Division, out)
	}
	copies := 2 * borders * j.addNS // a message is copied twice at each end
	w.Forward, w.BackwardInput, w.BackwardWeights = time.Duration(forward+copies), time.Duration(input+copies), time.Duration(weights)
	return w, sums
}

// step predicts the duration of a training step: the pipeline's forward and backward passes, then the gradient
// all-reduce, then the optimizer update.
func (j *job) step() (Step, error) {
	works, sums := make([]topology.Work, len(j.runs)), make([]float64, j.Stages)
	for i := range works {
		var ns float64
		works[i], ns = j.work(i)
		sums[i%j.Stages] += ns * float64(j.Accumulate)
	}
	priced, err := j.schedule.Price(works)
	if err != nil {
		return Step{}, err
	}
	crowd := j.crowd * float64(j.replicas*j.ranks()) / float64(j.Ranks) // spares are idle
	times := float64(j.Accumulate) / float64(j.schedule.MicroBatches)
	busy, params := make([]float64, j.Stages), make([]float64, j.Stages)
	for stage := range busy {
		busy[stage] = float64(priced.Busy(stage)) * times
		params[stage] = j.weights(stage).dense
	}
	// Micro-batches beyond those of the schedule find the pipeline full, and add no bubble.
	working := j.together(busy, crowd)
	bubble := max(0, j.stretched(priced, crowd)-working/times)
	s := Step{Sums: min(j.together(sums, crowd), working), Bubble: bubble}
	s.Compute = working - s.Sums

	most := slices.Max(params)
	onCores := j.together(params, crowd) / max(most, 1) // slowdown of the largest stage from sharing cores
	s.Update = most * j.model.UpdateNS * onCores
	if j.replicas > 1 {
		took, local := j.allReduce(j.replicas, j.ranks(), most, false)
		s.Gradients = took * onCores
		if !local {
			first := works[0]
			s.Gradients = max(took-float64(first.BackwardInput+first.BackwardWeights), unhidden*took)
		}
		if j.ShardOptimizer && j.replicas >= LeastSharded { // two ranks update each parameter, and all gather and copy it
			s.Update = s.Update*2/float64(j.replicas) + took/2 + most*j.addNS*onCores
		}
	}
	for _, ns := range []*float64{&s.Compute, &s.Sums, &s.Bubble, &s.Gradients, &s.Update} {
		*ns /= 1e6
		s.Total += *ns
	}
	return s, nil
}

// mixed reports whether all pipeline stages of a replica are on one host, so that an idle stage frees its core for
// the other stages.
func (j *job) mixed() bool { return j.ranks() <= j.OnHost }

// together returns the elapsed time when all pipeline stages compute concurrently. work holds each stage's CPU
// time, and crowd is the number of ranks per core.
func (j *job) together(work []float64, crowd float64) float64 {
	most, all := slices.Max(work), 0.0
	if !j.mixed() {
		return most * max(1, crowd)
	}
	for _, w := range work {
		all += w
	}
	return max(most, crowd*all/float64(len(work)))
}

// stretched returns the duration of the pipeline schedule p in nanoseconds when ranks compete for cores. crowd is
// the number of ranks per core. Each interval of the schedule is lengthened by the ratio of busy ranks to cores.
func (j *job) stretched(p topology.Priced, crowd float64) (ns float64) {
	if crowd <= 1 || !j.mixed() {
		return float64(p.Time) * max(1, crowd)
	}
	type change struct {
		at     time.Duration
		stages int
	}
	var changes []change
	for _, pass := range slices.Concat(p.Passes...) {
		changes = append(changes, change{pass.Start, 1}, change{pass.End, -1})
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	var now change
	for _, c := range changes {
		ns += float64(c.at-now.at) * max(1, crowd*float64(now.stages)/float64(j.Stages))
		now = change{c.at, now.stages + c.stages}
	}
	return ns
}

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
	Update    float64 `json:"update"`    // the optimizer, and the all-gather of the weights that other ranks update
	Gather    float64 `json:"gather"`    // broadcasts of sharded parameters not hidden by computation
	Tables    float64 `json:"tables"`    // exchanges of the rows of row-sharded tables, and of their gradients
}

// unhidden is the fraction of a pass's communication that can never overlap with its computation: the first or the
// last bucket.
const unhidden = 0.1

// exposed returns the nanoseconds of a transfer that a concurrent computation does not hide. ns and computation are
// their durations. A transfer within a host (local) is not hidden at all, because the same cores do both.
func exposed(ns, computation float64, local bool) float64 {
	if local {
		return ns
	}
	return max(ns-computation, unhidden*ns)
}

// waits holds the nanoseconds that the forward and backward passes of a model chunk spend on communication:
// tensor-parallel all-reduces (sums), all-gathers of sharded weights (gather), and reductions of their gradients.
type waits struct{ sums, gather, gradients float64 }

// work estimates the time of the forward and backward passes of one model chunk for one micro-batch, and the part of
// that time that goes to communication.
func (j *job) work(index int) (w topology.Work, comm waits) {
	run := j.runs[index]
	sum := func(all []float64) (ns float64) {
		for _, numbers := range all {
			took, _ := j.allReduce(j.Split, 1, numbers, true)
			ns += took
		}
		comm.sums += ns
		return ns
	}
	var forward, input, weights float64
	for i, l := range run {
		forward, input, weights = forward+l.Forward+sum(l.SumsForward), input+l.Input+sum(l.SumsBackward), weights+l.Weights
		if j.recomputes(run, i) {
			input += l.Again
		}
	}
	load := j.load(run)
	if j.Accumulate > 1 || j.Stages > 1 {
		weights += (load.dense - (1-j.kept())*load.gathered) * j.addNS
	}
	if load.gathered > 0 && j.replicas > 1 { // each pass gathers the weights, and the backward pass reduces gradients
		gather, local := j.allGather(j.replicas, j.ranks(), load.gathered, true)
		reduce, _ := j.reduce(load.gathered, true)
		first := exposed(gather, forward, local)
		second := exposed(gather, input+weights, local)
		comm.gather = first + second
		comm.gradients = exposed(gather+reduce, input+weights, local) - second + j.convert(load.gathered)
		forward, input, weights = forward+first, input+second, weights+comm.gradients
	}
	borders := run[0].In
	if index+1 < len(j.runs) {
		out := j.runs[index+1][0].In
		borders, w.Message = borders+out, j.message(j.Division, out)
	}
	copies := 2 * borders * j.addNS // a message is copied twice at each end
	w.Forward, w.BackwardInput, w.BackwardWeights = time.Duration(forward+copies), time.Duration(input+copies), time.Duration(weights)
	return w, comm
}

// reduce returns the nanoseconds for an all-reduce of the given number of gradient elements among data-parallel peers.
func (j *job) reduce(numbers float64, copies bool) (ns float64, local bool) {
	return j.allReduce(j.replicas, j.ranks(), numbers*j.model.wire(), copies)
}

// convert returns the nanoseconds for converting gradient elements to their type in transit, and back.
func (j *job) convert(numbers float64) float64 {
	if j.model.wire() == 1 {
		return 0
	}
	return 2 * numbers * j.addNS
}

// step predicts the duration of a training step: the pipeline's forward and backward passes, then the gradient
// all-reduce, then the optimizer update.
func (j *job) step() (Step, error) {
	works := make([]topology.Work, len(j.runs))
	sums, gather, gradients := make([]float64, j.Stages), make([]float64, j.Stages), make([]float64, j.Stages)
	for i := range works {
		var comm waits
		works[i], comm = j.work(i)
		sums[i%j.Stages] += comm.sums * float64(j.Accumulate)
		gather[i%j.Stages] += comm.gather * float64(j.Accumulate)
		gradients[i%j.Stages] += comm.gradients * float64(j.Accumulate)
	}
	priced, err := j.schedule.Price(works)
	if err != nil {
		return Step{}, err
	}
	crowd := j.crowd * float64(j.replicas*j.ranks()) / float64(j.Ranks) // spares are idle
	times := float64(j.Accumulate) / float64(j.schedule.MicroBatches)
	busy := make([]float64, j.Stages)
	for stage := range busy {
		busy[stage] = float64(priced.Busy(stage)) * times
	}
	// Micro-batches beyond those of the schedule find the pipeline full, and add no bubble.
	working := j.together(busy, crowd)
	s := Step{Compute: working, Bubble: max(0, j.stretched(priced, crowd)-working/times)}
	deduct := func(byStage []float64) float64 {
		ns := min(j.together(byStage, crowd), s.Compute)
		s.Compute -= ns
		return ns
	}
	s.Sums = deduct(sums)
	s.Gather = deduct(gather)
	s.Gradients = deduct(gradients)

	j.addUpdate(&s, crowd, float64(works[0].BackwardInput+works[0].BackwardWeights))
	j.addTables(&s, crowd)
	for _, ns := range []*float64{&s.Compute, &s.Sums, &s.Bubble, &s.Gradients, &s.Update, &s.Gather, &s.Tables} {
		*ns /= 1e6
		s.Total += *ns
	}
	return s, nil
}

// addUpdate adds to s the nanoseconds of the work that follows the backward pass: the all-reduce of the unsharded
// gradients, and the optimizer update. crowd is the number of ranks per core. backward is the duration of the last
// backward pass, which overlaps with the all-reduce.
func (j *job) addUpdate(s *Step, crowd, backward float64) {
	whole, updated := make([]float64, j.Stages), make([]float64, j.Stages)
	for stage := range whole {
		w := j.stageLoad(stage)
		whole[stage], updated[stage] = w.dense-w.gathered, j.largestShard(w, w.dense)
		if j.ShareState {
			updated[stage] /= float64(j.fewest)
		}
	}
	s.Update += j.together(updated, crowd) * j.model.UpdateNS
	most := slices.Max(whole)
	if j.replicas == 1 || most <= 0 {
		return
	}
	onCores := j.together(whole, crowd) / most // slowdown of the largest stage from sharing cores
	took, local := j.reduce(most, false)
	if local {
		took *= onCores
	}
	s.Gradients += exposed(took, backward, local) + j.convert(most)*onCores
	if j.kept() < 1 { // all ranks gather and copy the updated weights
		took, _ := j.allGather(j.replicas, j.ranks(), most, false)
		s.Update += took + most*j.addNS*onCores
	}
}

// addTables adds the nanoseconds that row-sharded tables take to s. A step fetches each row once, and sends its
// gradient to every rank that holds the row. Those ranks update it. Both travel as float32, regardless of Wire.
func (j *job) addTables(s *Step, crowd float64) {
	var most, all float64
	for stage := range j.Stages {
		numbers := j.lookups(j.stageLoad(stage))
		most, all = max(most, numbers), all+numbers*float64(j.replicas)
	}
	if most == 0 {
		return
	}
	senders := max(min(j.Split, j.OnHost), j.OnHost/j.Stages)
	s.Tables = (1 + j.rowCopies()) * j.allToAll(senders, most)
	s.Update += min(all, j.model.Tables) * j.rowCopies() / float64(j.Ranks) * j.model.UpdateNS * max(1, crowd)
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

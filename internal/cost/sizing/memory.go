package sizing

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// runtimeBytes is a rank's memory without a model: code, stacks, connections and the packing buffers of matrix
// multiplication.
const runtimeBytes = 24 << 20

// usualBucketBytes is the gradient bucket size that the estimates assume if the program sets none. A real job
// derives the size from its network.
const usualBucketBytes = 2 << 20

// Memory is the peak memory of one rank, in bytes. Total is the sum of the other fields and the runtime overhead.
// Memory that the ranks of a host share is divided evenly among them.
type Memory struct {
	Total       int64 `json:"total"`
	Parameters  int64 `json:"parameters"` // with the averaged and the best weights
	Gradients   int64 `json:"gradients"`
	Optimizer   int64 `json:"optimizer"`
	Activations int64 `json:"activations"`
	Buffers     int64 `json:"buffers"` // for gathered parameters, table rows and low-precision gradients
	Startup     int64 `json:"startup"` // how much more a rank needs while it holds the initial values than in a step
}

// Needs estimates the memory that the training program described by d needs on cluster c, with the parallelism
// layout that the program itself configures. rank is the estimate for its largest rank, and host is a lower bound
// on the bytes that all ranks of the first host need together. known is false if that layout is impossible for the
// model or the number of ranks.
func Needs(d *Description, c Cluster) (rank Memory, host int64, known bool) {
	s, err := settle(d, c)
	if err != nil {
		return rank, 0, false
	}
	j := s.job(d, s.own(d))
	if j == nil {
		return rank, 0, false
	}
	rank, _ = j.memory()
	return rank, j.hostMinimum(c.Hosts[0].Ranks), true
}

// memory returns the peak memory of the rank that comes closest to its limit, or exceeds it most, and whether all
// ranks fit. A rank's limit is an equal share of its host's memory. Any host may get any pipeline stage, so all
// combinations are considered.
func (j *job) memory() (most Memory, fits bool) {
	fullest := -1.0
	for _, h := range slices.Compact(slices.Clone(j.hosts)) {
		room := h.Memory / int64(h.Ranks)
		for stage := range j.Stages {
			m := j.peak(stage, h.Ranks)
			if used := float64(m.Total) / float64(max(room, 1)); used > fullest {
				most, fits, fullest = m, m.Total <= room, used
			}
		}
	}
	return most, fits
}

// A state holds the sizes of what a rank keeps between steps, in elements.
type state struct{ weights, gradients, moments float64 }

// state returns the sizes of a rank's weights, gradients and optimizer state. w holds the sizes of the rank's
// layers, and onHost is the number of ranks on its host. The callback shard returns how many of a given number of
// sharded elements the rank holds.
func (j *job) state(w load, onHost int, shard func(numbers float64) float64) state {
	versions := float64(1 + j.model.Copies)
	tables := j.model.Tables * j.rowCopies() / float64(j.Ranks)
	dense := w.dense - w.gathered + shard(w.gathered)
	undivided := w.params - w.dense + tables // sparse tables are whole, and row-sharded tables have their own rule
	s := state{weights: (dense + undivided) * versions, gradients: dense, moments: (shard(w.dense) + undivided) * j.model.Moments}
	if j.ShareState {
		s.weights /= float64(onHost)
		s.moments /= float64(onHost)
	}
	if j.model.SecondCopy && j.replicas == 1 && j.ranks() > 1 {
		s = state{s.weights + w.params, s.gradients + w.dense, s.moments + w.params*j.model.Moments}
	}
	if j.Split == 1 {
		s.weights += w.frozen / float64(j.OnHost) // the ranks of a host map one file
	} else {
		s.weights += w.frozen
	}
	return s
}

// initial returns the number of initial parameter values that a rank holds temporarily at startup, in addition to
// its training state. w holds the sizes of the rank's layers.
func (j *job) initial(w load) float64 {
	if j.ShareState {
		return w.params
	}
	return w.gathered
}

// peak returns the memory of the largest rank of a stage, on a host with onHost ranks.
func (j *job) peak(stage, onHost int) Memory {
	w := j.stageLoad(stage)
	s := j.state(w, onHost, func(numbers float64) float64 { return j.largestShard(w, numbers) })
	if whole := w.dense - w.gathered; j.Stages > 1 {
		s.gradients += min(whole, w.largestLayer) // a micro-batch's gradients are accumulated one layer at a time
	} else if j.Accumulate > 1 {
		s.gradients += whole // those of a micro-batch, besides their sum
	}
	kept, temporary := j.activations(stage)
	m := Memory{
		Parameters: int64(4 * s.weights), Gradients: int64(4 * s.gradients), Optimizer: int64(4 * s.moments),
		Activations: int64(4 * (kept + temporary)), Buffers: int64(4 * j.buffers(w)),
	}
	inStep := m.Gradients + m.Activations + m.Buffers // allocated after the initial values are released
	m.Startup = max(0, int64(4*j.initial(w))-inStep)
	m.Total = runtimeBytes + m.Parameters + m.Optimizer + inStep + m.Startup
	return m
}

// hostMinimum returns a lower bound on the bytes that a host with onHost ranks needs. It assumes that the host gets
// the smallest stages and shards of average size, and it leaves out every term that is only approximate: the runtime
// overhead, buffers, temporary memory and spares.
func (j *job) hostMinimum(onHost int) int64 {
	var ranks []float64
	for stage := range j.Stages {
		w := j.stageLoad(stage)
		s := j.state(w, onHost, func(numbers float64) float64 { return j.kept() * numbers })
		kept, _ := j.activations(stage)
		numbers := max(s.weights+s.gradients+s.moments+kept, j.initial(w))
		ranks = append(ranks, slices.Repeat([]float64{numbers}, j.replicas*j.Split)...)
	}
	slices.Sort(ranks)
	sum := 0.0
	for _, numbers := range ranks[:max(0, onHost-j.Ranks%j.ranks())] {
		sum += numbers
	}
	return int64(4 * sum * j.evenness())
}

// evenness returns the size of the average tensor-parallel shard relative to the first, which is the largest.
func (j *job) evenness() float64 {
	whole, _ := j.model.Variants[0].parameters()
	first, replicated := j.variant.parameters()
	if first <= replicated {
		return 1
	}
	return min(1, ((whole-replicated)/float64(j.Split)+replicated)/first)
}

// buffers returns the number of elements in a rank's communication buffers, given the sizes w of its layers.
func (j *job) buffers(w load) float64 {
	// The window of ShardParameters holds about five buckets: weights and gradients in use, and three in transit. A
	// tensor that exceeds the bucket size gets a bucket of its own.
	bucket := float64(cmp.Or(j.model.BucketBytes, usualBucketBytes) / 4)
	numbers := min(2*w.gathered, 2*max(bucket, w.largestTensors[0])+3*max(bucket, w.largestTensors[1]))
	if j.model.wire() < 1 {
		numbers += (w.dense - w.gathered) * j.model.wire()
	}
	return numbers + j.lookups(w)*(1+j.rowCopies())
}

// activations returns the number of elements that a pipeline stage keeps for the backward passes of its in-flight
// micro-batches, and an estimate of the temporary memory that it needs besides.
func (j *job) activations(stage int) (kept, temporary float64) {
	if j.model.OnGPU {
		return 0, 0
	}
	for chunk, run := range j.chunks(stage) {
		each, scratch := 0.0, 0.0
		for i, l := range run {
			if j.recomputes(run, i) {
				each, scratch = each+l.In, max(scratch, l.Kept+l.Scratch)
			} else {
				each, scratch = each+l.Kept, max(scratch, l.Scratch)
			}
		}
		slots := j.schedule.SlotsOf(stage, chunk)
		if j.schedule.Kind == topology.GPipe && j.Stages > 1 {
			slots = j.Accumulate
		}
		if j.schedule.Kind == topology.ZeroBubble && j.Stages > 1 {
			scratch += float64(slots) * each // output gradients are kept until the weight pass
		}
		kept += float64(slots) * each
		temporary += scratch
	}
	return kept, temporary
}

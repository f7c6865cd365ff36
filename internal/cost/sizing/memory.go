package sizing

import (
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// runtimeBytes is a rank's memory without a model: code, stacks, connections and the packing buffers of matrix
// multiplication.
const runtimeBytes = 24 << 20

// LeastSharded is the minimum number of ranks for which optimizer sharding (State.ShardOptimizer) takes effect. To
// survive a failure, each shard is kept on two ranks, and both keep its state from before and after the step. With
// these four copies, fewer ranks would save no memory.
const LeastSharded = 5

// Memory is the memory that one rank needs, in bytes.
type Memory struct {
	Total       int64 `json:"total"` // includes runtime overhead
	Parameters  int64 `json:"parameters"`
	Gradients   int64 `json:"gradients"`
	Optimizer   int64 `json:"optimizer"`
	Activations int64 `json:"activations"`
}

// A job is a model laid out on a cluster with one parallelism layout. Its methods estimate the memory and the step
// time.
type job struct {
	Division
	*site
	model    *Description
	replicas int
	rows     int       // of a micro-batch
	runs     [][]Layer // the chunks, in schedule order
	schedule topology.Schedule
}

// chunks returns the layers of each model chunk (virtual stage) that the given pipeline stage runs.
func (j *job) chunks(stage int) (runs [][]Layer) {
	for chunk := range j.schedule.Chunks {
		runs = append(runs, j.runs[j.schedule.Run(stage, chunk)])
	}
	return runs
}

// recomputes reports whether the activations of layer i in a model chunk are recomputed in the backward pass
// (activation checkpointing). State.Recompute does not apply to the chunk's last layer, because the backward pass
// needs that layer's activations first.
func (j *job) recomputes(run []Layer, i int) bool {
	return run[i].Recomputes || j.Recompute && i < len(run)-1
}

// weights holds a stage's parameter counts.
type weights struct {
	params, frozen float64
	dense          float64 // the part of params with dense gradients
	largest        float64 // the largest dense count of one layer
}

func (j *job) weights(stage int) (w weights) {
	for _, l := range slices.Concat(j.chunks(stage)...) {
		w = weights{w.params + l.Params, w.frozen + l.Frozen, w.dense + l.dense(), max(w.largest, l.dense())}
	}
	return w
}

// memory returns the memory of the rank that needs the most.
func (j *job) memory() (most Memory) {
	for stage := range j.Stages {
		w := j.weights(stage)
		gradients, moments := w.dense, w.params*j.model.Moments
		if j.Stages > 1 {
			gradients += w.largest // a micro-batch's gradients are accumulated one layer at a time
		} else if j.Accumulate > 1 {
			gradients *= 2 // those of a micro-batch, and their sum
		}
		if j.ShardOptimizer && j.replicas >= LeastSharded {
			moments *= 4 / float64(j.replicas) // two copies in two versions
		}
		held := w.params*float64(1+j.model.Copies) + w.frozen
		if j.Split == 1 {
			held -= w.frozen * (1 - 1/float64(j.OnHost)) // the ranks of a host map one file
		}
		if j.model.SecondCopy && j.replicas == 1 && j.ranks() > 1 {
			held, gradients, moments = held+w.params, gradients+w.dense, 2*moments
		}
		m := Memory{Parameters: int64(4 * held), Gradients: int64(4 * gradients), Optimizer: int64(4 * moments), Activations: int64(4 * j.activations(stage))}
		if m.Total = runtimeBytes + m.Parameters + m.Gradients + m.Optimizer + m.Activations; m.Total > most.Total {
			most = m
		}
	}
	return most
}

// activations returns the number of 4-byte elements that a pipeline stage needs for the activations of its
// in-flight micro-batches, including temporary memory.
func (j *job) activations(stage int) (numbers float64) {
	for chunk, run := range j.chunks(stage) {
		kept, scratch := 0.0, 0.0
		for i, l := range run {
			if j.recomputes(run, i) {
				kept, scratch = kept+l.In, max(scratch, l.Kept+l.Scratch)
			} else {
				kept, scratch = kept+l.Kept, max(scratch, l.Scratch)
			}
		}
		if j.schedule.Kind == topology.ZeroBubble && j.Stages > 1 {
			kept *= 2 // output gradients are also kept until the weight pass
		}
		slots := j.schedule.SlotsOf(stage, chunk)
		if j.schedule.Kind == topology.GPipe && j.Stages > 1 {
			slots = j.Accumulate
		}
		numbers += float64(slots)*kept + scratch
	}
	return numbers
}

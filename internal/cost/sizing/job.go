package sizing

import (
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// A job is a model laid out on a cluster with one parallelism layout. Its methods estimate the memory and the step
// time.
type job struct {
	Division
	*site
	model    *Description
	variant  Variant
	replicas int
	rows     int       // of a micro-batch
	runs     [][]Layer // the chunks, in schedule order
	schedule topology.Schedule
}

// job assigns the model's layers to pipeline stages according to a parallelism layout. It returns nil if the layout
// is impossible for the model or the ranks.
func (s *site) job(d *Description, division Division) *job {
	i := slices.IndexFunc(d.Variants, func(v Variant) bool { return v.Parts == division.Split })
	if i < 0 || division.Stages < 1 || division.Accumulate < 1 || division.Stages > s.Ranks/division.Split || !d.supports(division) {
		return nil
	}
	// Three micro-batches per stage fill any pipeline. More would only repeat the steady state.
	schedule, err := topology.Pipeline(d.Schedule, division.Stages, 0, min(division.Accumulate, 3*division.Stages))
	if division.Stages == 1 {
		schedule, err = topology.Pipeline(topology.OneForwardOneBackward, 1, 1, 1)
	}
	starts := d.Variants[i].Starts[schedule.Stages*schedule.Chunks]
	if err != nil || starts == nil {
		return nil
	}
	j := &job{Division: division, site: s, model: d, variant: d.Variants[i], replicas: s.Ranks / division.ranks(), schedule: schedule}
	j.rows = (d.share(j.replicas) + division.Accumulate - 1) / division.Accumulate
	layers := j.variant.at(j.rows)
	j.copyTies(layers, starts)
	for run, from := range starts {
		to := len(layers)
		if run+1 < len(starts) {
			to = starts[run+1]
		}
		if from == to {
			return nil
		}
		j.runs = append(j.runs, layers[from:to])
	}
	return j
}

// copyTies adds each tied parameter to the layers of every further pipeline stage that uses it, and marks it as
// replicated. starts holds the first layer of each model chunk.
func (j *job) copyTies(layers []Layer, starts []int) {
	stageOf := func(layer int) int {
		next, _ := slices.BinarySearch(starts, layer+1)
		return (next - 1) % j.Stages
	}
	for _, t := range j.variant.Ties {
		stages := []int{stageOf(t.Layers[0])}
		for _, i := range t.Layers[1:] {
			if slices.Contains(stages, stageOf(i)) {
				continue
			}
			stages = append(stages, stageOf(i))
			layers[i].Params += t.Params
			layers[i].Replicated += t.Params
		}
		if len(stages) > 1 && !t.Replicated {
			layers[t.Layers[0]].Replicated += t.Params
		}
	}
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

// A load totals the sizes of the layers that one rank holds, in elements: their parameters by kind, and their
// embedding lookups.
type load struct {
	params, frozen float64
	dense          float64 // the part of params with dense gradients
	gathered       float64 // the part of dense that ShardParameters shards, and gathers for each pass
	lookups        float64 // fetched from row-sharded tables for one micro-batch

	largestLayer   float64    // the largest dense count of one layer
	largestTensors [2]float64 // the two greatest values of Layer.Largest, in decreasing order
}

func (j *job) load(layers []Layer) (w load) {
	for _, l := range layers {
		w.params += l.Params
		w.frozen += l.Frozen
		w.dense += l.dense()
		w.lookups += l.Lookups
		if j.ShardParameters {
			w.gathered += l.dense() - l.Replicated
		}
		w.largestLayer = max(w.largestLayer, l.dense())
		first, second := w.largestTensors[0], w.largestTensors[1]
		w.largestTensors = [2]float64{max(first, l.Largest), max(second, min(first, l.Largest))}
	}
	return w
}

func (j *job) stageLoad(stage int) load { return j.load(slices.Concat(j.chunks(stage)...)) }

// shardCopies is the number of ranks that hold each shard of the state, so that losing one loses no steps.
const shardCopies = 2

// kept returns the average fraction of the sharded training state that a rank holds. Each shard is stored on two
// ranks, so the fraction is min(1, 2/d) for d data-parallel replicas. It is 1 without ShardOptimizer and
// ShardParameters.
func (j *job) kept() float64 {
	if !j.ShardOptimizer && !j.ShardParameters {
		return 1
	}
	return min(1, shardCopies/float64(j.replicas))
}

// largestShard returns the size in elements of the largest shard, when the given number of elements from the layers
// in w are sharded across the data-parallel replicas. Tensors are never split, so some rank holds all of the
// largest tensor.
func (j *job) largestShard(w load, numbers float64) float64 {
	return max(j.kept()*numbers, min(numbers, w.largestTensors[0]))
}

// rowCopies returns the number of ranks that hold each row of a row-sharded table.
func (j *job) rowCopies() float64 {
	if j.Ranks > shardCopies || j.model.SecondCopy {
		return float64(min(shardCopies, j.Ranks))
	}
	return 1
}

// lookups returns the number of elements that a rank fetches from row-sharded embedding tables in one step, given
// the sizes w of its layers. A row is fetched only once per step.
func (j *job) lookups(w load) float64 { return min(w.lookups*float64(j.Accumulate), j.model.Tables) }

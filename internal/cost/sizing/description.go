// Package sizing estimates the memory and step time of the ways to parallelize a model, for gorun plan.
//
// It only calculates. A training program supplies the model description, and the launcher supplies the hosts.
package sizing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// Variable is the environment variable through which gorun plan asks a training program to describe its model
// instead of training. Its value is a directory. The program reads a [Request] from RequestFile in that directory
// and writes its [Description] to DescriptionFile, both as JSON.
const (
	Variable        = "GORUN_PLAN"
	RequestFile     = "request.json"
	DescriptionFile = "description.json"
)

// A Request is what gorun plan passes to a training program when it asks for a [Description] of the model: the
// job's size, and how to time the layers.
type Request struct {
	Ranks  int // of the job
	OnHost int // maximum ranks per host, which limits the tensor-parallel degree
	Batch  int // batch size; 0 to use that of the program's Sampler
	Busy   int // cores to keep busy while timing; 0 to estimate times instead
}

// A Description is a training program's report on its model, optimizer and batch size, from which gorun plan
// estimates memory and step time.
type Description struct {
	Batch       int
	ScaleBatch  bool     // Batch is for each replica
	Own         Division // as set in the program's State
	Schedule    topology.PipelineKind
	SecondCopy  bool
	BucketBytes int     // 0 if the job chooses the size of its buckets
	WireBytes   float64 // per gradient element in transit; 0 for float32
	OnGPU       bool    `json:"-"` // the activations take no host memory

	Divisible      bool // the optimizer can be sharded, which ShardOptimizer, ShardParameters, Split and Stages require
	NormBased      bool // the optimizer needs the norms of whole tensors, which rules out Split
	ShardableModel bool // the model supports ShardParameters
	Shareable      bool // the model, the optimizer and the operating system support ShareState

	Moments  float64 // optimizer state elements per parameter
	Copies   int     // extra copies of the parameters: the average and the best
	UpdateNS float64 // for each parameter
	AddNS    float64 // per in-memory addition

	Tables   float64 // elements of the row-sharded embedding tables, which no Layer includes
	Variants []Variant
	Limit    string // why the model rejects a larger Split, if it does
}

// A Variant holds the costs of a model's layers when the model is split into Parts tensor-parallel shards. The
// costs are those of the first shard, which is the largest.
type Variant struct {
	Parts   int
	Starts  map[int][]int // by number of chunks: the first layer of each
	Samples []Sample      // in order of increasing Rows
	Ties    []Tie
}

// A Tie is a parameter that several layers share, such as a tied embedding. Only the first of those layers counts
// it in Layer.Params.
type Tie struct {
	Params     float64
	Replicated bool  // every tensor-parallel rank holds all of it
	Layers     []int // in increasing order
}

// A Sample holds the memory and compute costs of a model's layers at one micro-batch size, Rows.
type Sample struct {
	Rows   int
	Layers []Layer
}

// A Layer holds the memory and compute costs of the part of a model between two possible pipeline stage boundaries.
// Sizes are in 4-byte elements.
type Layer struct {
	Params, Frozen float64
	Sparse         float64 // the part of Params with sparse gradients
	Replicated     float64 // the dense part of Params that other ranks of the same replica hold too
	Largest        float64 // the largest dense tensor in Params
	Lookups        float64 // rows fetched from row-sharded tables, including duplicates
	In             float64 // input activations
	Kept           float64 // activations kept for the backward pass
	Scratch        float64 // temporary memory
	Recomputes     bool    // always recomputed, regardless of State.Recompute

	Forward, Input, Weights   float64 // nanoseconds of its passes
	Again                     float64 // the part of Forward that recomputation repeats
	SumsForward, SumsBackward []float64
}

// dense returns the number of parameters with dense gradients.
func (l Layer) dense() float64 { return l.Params - l.Sparse }

// check validates the description.
func (d *Description) check() error {
	const most = 1 << 15
	switch own := d.Own; {
	case d.Batch < 1 || d.Batch > 1<<30 || len(d.Variants) == 0:
		return errors.New("the description has no batch, or no model")
	case min(own.Split, own.Stages) < 1 || max(own.Split, own.Stages) > most:
		return fmt.Errorf("the description has Split %d and Stages %d: want 1 to %d", own.Split, own.Stages, most)
	}
	for _, v := range d.Variants {
		if v.Parts < 1 || v.Parts > most || len(v.Samples) == 0 || len(v.Samples[0].Layers) == 0 {
			return fmt.Errorf("the description of %d parts is empty", v.Parts)
		}
		layers, rows := len(v.Samples[0].Layers), 0
		for _, s := range v.Samples {
			if s.Rows <= rows || len(s.Layers) != layers {
				return fmt.Errorf("the model has %d layers for %d rows, and %d for fewer", len(s.Layers), s.Rows, layers)
			}
			rows = s.Rows
		}
		for runs, starts := range v.Starts {
			if runs < 1 || len(starts) != runs || starts[0] != 0 || !slices.IsSorted(starts) || starts[runs-1] >= layers {
				return fmt.Errorf("%v are not valid starts for %d chunks of %d layers", starts, runs, layers)
			}
		}
		for _, t := range v.Ties {
			if len(t.Layers) == 0 || !slices.IsSorted(t.Layers) || t.Layers[0] < 0 || slices.Max(t.Layers) >= layers {
				return fmt.Errorf("a parameter is tied between layers %v, and the model has %d", t.Layers, layers)
			}
		}
	}
	return nil
}

// at estimates the costs of the layers for a micro-batch of the given number of rows. It interpolates linearly
// between the sampled sizes, and scales proportionally beyond the largest.
func (v Variant) at(rows int) []Layer {
	i := slices.IndexFunc(v.Samples, func(s Sample) bool { return s.Rows >= rows })
	high, low := v.Samples[len(v.Samples)-1], Sample{Layers: make([]Layer, len(v.Samples[0].Layers))}
	if i >= 0 {
		high = v.Samples[i]
	}
	if i > 0 {
		low = v.Samples[i-1]
	}
	between := func(a, b float64) float64 { return a + (b-a)*float64(rows-low.Rows)/float64(high.Rows-low.Rows) }
	scaled := func(sums []float64) (all []float64) {
		for _, n := range sums {
			all = append(all, n*float64(rows)/float64(high.Rows))
		}
		return all
	}
	layers := slices.Clone(high.Layers)
	for i := range layers {
		l, a := &layers[i], low.Layers[i]
		l.In, l.Kept, l.Scratch = between(a.In, l.In), between(a.Kept, l.Kept), between(a.Scratch, l.Scratch)
		l.Lookups = between(a.Lookups, l.Lookups)
		l.Forward, l.Again = between(a.Forward, l.Forward), between(a.Again, l.Again)
		l.Input, l.Weights = between(a.Input, l.Input), between(a.Weights, l.Weights)
		l.SumsForward, l.SumsBackward = scaled(l.SumsForward), scaled(l.SumsBackward)
	}
	return layers
}

// Chunks returns the number of model chunks (virtual stages) that each pipeline stage runs under the program's
// schedule.
func (d *Description) Chunks() int {
	s, _ := topology.Pipeline(d.Schedule, 2, 0, 1) // an unknown kind gives 0 chunks
	return max(s.Chunks, 1)
}

// parameters returns the number of trainable parameters, and how many of them are replicated.
func (v Variant) parameters() (all, replicated float64) {
	for _, l := range v.Samples[0].Layers {
		all += l.Params
		replicated += l.Replicated
	}
	return all, replicated
}

// supports reports whether the program's model and optimizer can train with a parallelism layout.
func (d *Description) supports(v Division) bool {
	sharded := v.ShardOptimizer || v.ShardParameters || v.ranks() > 1
	switch {
	case v.ShareState:
		return d.Shareable && !sharded && d.Tables == 0
	case v.Split > 1 && d.NormBased, v.ShardParameters && !d.ShardableModel:
		return false
	}
	return d.Divisible || !sharded
}

// wire returns the size of a gradient in transit, relative to float32.
func (d *Description) wire() float64 { return cmp.Or(d.WireBytes, 4) / 4 }

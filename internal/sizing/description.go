// Package sizing says how a model can be divided among ranks, in how much memory, and how long a step takes.
//
// It only calculates. A training program describes its model, and the launcher knows the hosts.
package sizing

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/topology"
)

// Variable names a folder. A program that finds it in its environment trains nothing: it reads a
// Request from RequestFile there, and writes its Description to DescriptionFile, both as JSON.
const (
	Variable        = "GORUN_PLAN"
	RequestFile     = "request.json"
	DescriptionFile = "description.json"
)

// Request says what a program is to describe.
type Request struct {
	Ranks  int // of the job
	OnHost int // the most ranks of a host, and so the most parts
	Batch  int // 0 for the Sampler's
	Busy   int // cores that compute at once while times are taken; 0 has them estimated
}

// Description is what a program trains.
type Description struct {
	Batch      int
	ScaleBatch bool     // Batch is for each replica
	Own        Division // as the program's State has it
	Schedule   topology.PipelineKind
	SecondCopy bool
	Divisible  bool    // the optimizer can be divided
	Moments    float64 // numbers that it keeps for each parameter
	Copies     int     // of the parameters beside them: their average, and the best so far
	UpdateNS   float64 // for each parameter
	AddNS      float64 // to add one number in memory to another
	Variants   []Variant
	Unpriced   string // what the program uses that divisions are priced without
	Limit      string // why there are no more parts, where the model refuses them
}

// Variant is the model as its first part has it, at one Split.
type Variant struct {
	Parts   int
	Starts  map[int][]int // by the number of runs: the layer at which each begins
	Samples []Sample      // by rising rows
}

// Sample is the layers for micro-batches of one size.
type Sample struct {
	Rows   int
	Layers []Layer
}

// Layer is what lies between two places where a model can be cut. Sizes count numbers of four bytes.
type Layer struct {
	Params, Frozen float64
	Sparse         float64 // as many of Params as have only some rows of a gradient
	In             float64 // passes into it
	Kept           float64 // for its backward pass
	Scratch        float64 // needed beside that while it computes
	Recomputes     bool    // whatever the State says

	Forward, Input, Weights   float64 // nanoseconds of its passes
	Again                     float64 // as much of Forward as recomputation repeats
	SumsForward, SumsBackward []float64
}

// dense is how many parameters have a whole gradient, which is summed and applied in each step.
func (l Layer) dense() float64 { return l.Params - l.Sparse }

// check refuses a description that calculations can't rely on.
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
				return fmt.Errorf("%v are no beginnings of %d runs of %d layers", starts, runs, layers)
			}
		}
	}
	return nil
}

// at is the layers for so many rows. Straight lines lead from one sample to the next, and beyond the last
// all grows with the rows.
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
		l.Forward, l.Again = between(a.Forward, l.Forward), between(a.Again, l.Again)
		l.Input, l.Weights = between(a.Input, l.Input), between(a.Weights, l.Weights)
		l.SumsForward, l.SumsBackward = scaled(l.SumsForward), scaled(l.SumsBackward)
	}
	return layers
}

// Chunks is how many runs of layers a stage has, where there are several stages.
func (d *Description) Chunks() int {
	s, _ := topology.Pipeline(d.Schedule, 2, 0, 1) // which has none where the kind is unknown
	return max(s.Chunks, 1)
}

// parameters is how many numbers the model trains.
func (d *Description) parameters() (n int64) {
	for _, l := range d.Variants[0].Samples[0].Layers {
		n += int64(l.Params)
	}
	return n
}

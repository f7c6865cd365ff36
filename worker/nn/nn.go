// Package nn describes networks as layers, once: what trains them, writes them down or runs
// them elsewhere is a Backend.
//
// A layer says what it does to its input in terms of operators (package op), and which
// parameters it has, by names and shapes like torch's where the operators allow. It knows
// nothing of graphs: model.Of makes a model of a Net that gorun trains, Summary only follows
// the shapes.
package nn

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/worker/op"
)

// Shape is the sizes of a tensor's dimensions.
type Shape = op.Shape

// Net is a network and what it is trained for.
type Net struct {
	Input Shape  // of one sample, without the rows of a batch
	Layer Layer  // usually a Sequential
	Loss  Loss   // what is made small
	Seed  uint64 // of the initial values

	// SyncBatchNorm has batch norms take mean and variance of all ranks' rows: two small
	// all-reduces for each, one forward and one backward, for which all ranks wait.
	SyncBatchNorm bool

	// Base is a model that exists, from whose weights the network starts; nil for none.
	Base *Base
	// Adapters are trained in the place of the Base's weights, which are frozen then.
	Adapters []LoRA
}

// Built is what Build hands to who asked for it, as the backend's own values.
type Built struct {
	Input, Target Value
	Output        Value
	Loss          Value // one number a row

	// Inputs and Outputs are set by a source that can have several, such as a gorgonia graph. Inputs has
	// only those that the outputs depend on. Input and Output are then the first of each.
	Inputs, Outputs []Port

	Adapted []Adapted // the layers that have an adapter

	// Of one part of a divided network, whose Output and Loss are whole:
	Cuts  map[string]cut.Cut // what it has of each divided tensor, as a worker.Cut
	Uncut []string           // the layers that each part has all of
}

// Port is an input or output of a network.
type Port struct {
	Value
	Name    string // empty if the program has not named it
	Column  int    // of an input: the column of the samples that fills it
	Integer bool   // of an input: the program declared it with an integer type
}

// Build describes n to to, for batches of rows rows.
func (n Net) Build(to Backend, rows int) (built Built, err error) {
	switch {
	case n.Layer == nil:
		return Built{}, errors.New("the network has no Layer")
	case n.Loss == nil:
		return Built{}, errors.New("the network has no Loss")
	case n.Input.Size() < 1:
		return Built{}, fmt.Errorf("the network's Input is %v: every dimension must be at least 1", n.Input)
	}
	b := &Builder{description: &description{
		to: to, seed: n.Seed, rows: rows, sync: n.SyncBatchNorm,
		names: make(map[string]bool), tables: make(map[string]matrix), start: startOf(n),
	}}
	if divided, ok := to.(interface{ Part() (part, parts int) }); ok {
		b.part, b.parts = divided.Part()
		b.cuts = make(map[string]cut.Cut)
	}
	if b.adapters, err = adaptersOf(n.Adapters); err != nil {
		return Built{}, err
	}
	defer func() {
		if cause := recover(); cause != nil {
			failed, ok := cause.(failure)
			if !ok {
				panic(cause)
			}
			err = failed.error
		}
	}()
	built.Input = b.input("input", n.Input)
	b.sample = built.Input
	built.Output = n.Layer.Apply(b, built.Input)
	built.Target = b.input("target", n.Loss.Target(built.Output.Shape[1:]))
	built.Loss = b.Gather(n.Loss.Apply(b, built.Output, built.Target))
	built.Output = b.Gather(built.Output)
	built.Adapted, built.Cuts, built.Uncut = b.adapters.applied, b.cuts, b.uncut
	if err := b.adapters.unused(); err != nil {
		return Built{}, err
	}
	return built, b.start.differences()
}

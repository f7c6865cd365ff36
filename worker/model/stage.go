package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// chunkStarts returns the first segment of every pipeline chunk, or nil without pipeline parallelism. It partitions
// the full network at a batch size of 2, so that all ranks get the same result.
func (n network) chunkStarts() ([]segment, error) {
	if n.role.Stages < 2 {
		return nil, nil
	}
	t, built, err := n.whole().record(2, nil, nil)
	if err != nil {
		return nil, err
	}
	o, chunks := t.outline(built), max(n.role.Chunks, 1)
	if most := len(o.segments); n.role.Stages*chunks > most {
		asked := fmt.Sprintf("%d stages", n.role.Stages)
		if chunks > 1 {
			asked += fmt.Sprintf(" of %d chunks each", chunks)
		}
		limit := fmt.Sprintf("a network that has only %d groups of layers connected by a single value", most)
		if t.traced != nil {
			limit = fmt.Sprintf("this graph: each needs an operator that reads weights, and the graph has %d", most)
		}
		return nil, fmt.Errorf("%s are too many for %s: set Stages to at most %d", asked, limit, max(most/chunks, 1))
	}
	var first []segment
	for _, at := range balance(o.loads(), n.role.Stages*chunks) {
		first = append(first, o.segments[at])
	}
	return first, nil
}

// runs merges consecutive segments of the network, and returns one merged segment (a run) per pipeline chunk. Its
// argument lists the first segment of each chunk.
func (o outline) runs(first []segment) ([]segment, error) {
	runs, to := make([]segment, len(first)), len(o.segments)
	for i, like := range slices.Backward(first) {
		from := 0
		if i > 0 {
			if from = o.find(like); from < 1 || from >= to {
				return nil, fmt.Errorf("no stage can begin at %s with this Split and batch size: choose another number of Stages",
					like.first)
			}
		}
		runs[i].in = o.segments[from].in
		for _, s := range o.segments[from:to] {
			runs[i].ops = append(runs[i].ops, s.ops...)
		}
		to = from
	}
	return runs, nil
}

// stage returns the Batch of this rank's pipeline stage, given a tape with the whole network. Only this stage's
// tensors get memory, which they take from params and states. It also returns a function that reports whether a
// tensor belongs to the stage.
func (t *tape) stage(built nn.Built, first []segment, params, states []worker.Tensor) (b *Batch, held func(*node) bool, err error) {
	o := t.outline(built)
	runs, err := o.runs(first)
	if err != nil {
		return nil, nil, err
	}
	if t.traced != nil {
		if t.traced.After != nil {
			return nil, nil, errRead
		}
		if built, err = t.pack(runs, o, built); err != nil {
			return nil, nil, err
		}
	}
	trim := t.trimmings(built) // before schedule cuts the graph
	held = t.held(runs)
	for l, given := range map[*leaves][]worker.Tensor{&t.params: params, &t.states: states} {
		if err := l.narrow(held, given, params != nil); err != nil {
			return nil, nil, err
		}
	}
	b = t.bare()
	b.Shape = built.Output.Shape
	b.Load = func(on program.Device) (Pass, Pass, error) { return partial{}, partial{}, checkKernels(b.chunks, on) }
	b.Scoring = func(program.Device) (Pass, error) { return partial{}, nil }
	for run := t.role.Stage; run < len(runs); run += t.role.Stages {
		c := &chunk{trim: trim}
		if run > 0 {
			c.in = runs[run].in[0]
		}
		if run+1 < len(runs) {
			c.out = runs[run+1].in[0]
		}
		if err := t.schedule(c, b, built, o, runs[run].ops); err != nil {
			return nil, nil, err
		}
		b.chunks = append(b.chunks, c)
	}
	for _, c := range slices.Backward(b.chunks) { // a shared parameter's gradient is complete only in the first chunk that uses it
		b.Order = slices.DeleteFunc(b.Order, func(p int) bool { return slices.Contains(c.Params, p) })
		b.Order = append(b.Order, c.Params...)
	}
	for k, rows := range t.lookUps.rows {
		if !held(rows) {
			t.lookUps.memory[k] = nil
		}
	}
	return b, held, t.lookUp(b, built.Input, built.Target)
}

// held returns a function that reports whether this pipeline stage holds a weight. Its argument lists the pipeline
// chunks of all stages. A stage holds the weights that its own chunks read. The first stage also holds the unused
// weights. All stages hold the states that the user's program sets itself.
func (t *tape) held(runs []segment) func(*node) bool {
	readHere := map[*node]bool{}
	for i, run := range runs {
		reads, _ := t.readers(run.ops)
		for _, operands := range reads {
			for _, x := range operands {
				readHere[x] = readHere[x] || i%t.role.Stages == t.role.Stage
			}
		}
	}
	return func(n *node) bool {
		own, read := readHere[n]
		return own || n.bound || !read && t.role.Stage == 0
	}
}

// narrow removes the tensors that this pipeline stage does not hold. The flag known tells whether the second
// argument holds the stage's tensors from an earlier build. If so, the remaining tensors reuse their memory.
func (l *leaves) narrow(held func(*node) bool, given []worker.Tensor, known bool) error {
	all := l.nodes
	l.given, l.nodes = given, nil
	for _, n := range all {
		if !held(n) {
			continue
		}
		if err := l.add(n, known, n.initial); err != nil {
			return err
		}
	}
	return nil
}

// partial is the Pass of a model that is only one pipeline stage. It cannot run on its own, so it returns errors.
type partial struct{}

var errPartial = errors.New("the model is one pipeline stage and cannot run on its own: " +
	"use Session.Train and Session.Evaluate on all ranks")

func (partial) Run(op.Draw, func(int, []float32)) error { return errPartial }
func (partial) Read(int) ([]float32, error)             { return nil, errPartial }
func (partial) Finite() bool                            { return false }
func (partial) Bind([][]float32)                        {}
func (partial) Close() error                            { return nil }

// bare returns a Batch with the tape's tensors and no passes.
func (t *tape) bare() *Batch {
	if t.traced != nil {
		b := *t.traced
		b.Params, b.States = t.params.tensors(), t.states.tensors()
		return &b
	}
	b := &Batch{Params: t.params.tensors(), States: t.states.tensors(), Mask: t.mask.data}
	for _, n := range t.inputs {
		b.Inputs = append(b.Inputs, worker.Tensor{Name: n.name, Shape: n.shape, Data: kernels.Of(n.data)})
	}
	b.Indices = t.indices(t.inputs...)
	if t.weights != t.mask {
		b.Targets = &Targets{Input: targetInput, Weights: t.weights.data}
	}
	return b
}

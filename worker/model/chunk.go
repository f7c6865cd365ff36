package model

import (
	"slices"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/internal/packing"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A pipeline chunk's program runs in three phases: the forward pass, the backward pass, and the deferred weight
// gradients.
const (
	forwardPhase = iota
	backwardPhase
	weightsPhase
)

// A chunk is a contiguous sequence of layers in a pipeline stage. It runs the same operators in the same order as
// the unpartitioned network, so its results are bitwise identical.
type chunk struct {
	worker.Chunk
	tape            *tape
	in, out         *node   // in is nil in the network's first chunk, and out in its last
	outputs, losses *node   // the outputs and per-row losses of the whole network
	gradOut, gradIn *node   // gradients of out and in; nil if no gradient crosses that boundary
	batch           []*node // leaves whose contents differ for each micro-batch
	seen            []*node // batch statistics from which states are updated
	seenAt          int     // offset of those statistics in Model.Observed

	forward, backward []entry
	trim              trimmings // of the whole network

	values  map[*node]program.Value // node values in the program that Reserve compiled
	slots   []slot
	predict [3]*Planned // inference passes: without losses, with losses, and for targets only; compiled on first use
}

// schedule orders the forward and backward passes of the pipeline chunk c, which consists of the operators in ops.
// It adds the chunk's buffer updates to b.Learn.
func (t *tape) schedule(c *chunk, b *Batch, built nn.Built, o outline, ops []*node) error {
	c.tape, c.outputs, c.losses = t, built.Output.Of.(*node), built.Loss.Of.(*node)
	c.batch = append(slices.Clone(t.inputs), t.mask)
	var wanted []*node // the leaves that need gradients
	var numbers []int  // their indices in t.trained
	for i, p := range t.trained() {
		if !slices.ContainsFunc(ops, func(n *node) bool { return slices.Contains(n.in, p) }) {
			continue
		}
		wanted, numbers = append(wanted, p), append(numbers, i)
		if i >= len(t.params.nodes) { // rows of an embedding table, which are looked up for each micro-batch
			c.batch, c.Reads = append(c.batch, p), true
		}
	}
	if x := c.in; x != nil { // computed by another stage
		*x = node{id: x.id, name: "input of the stage", shape: x.shape, data: make([]float32, x.shape.Size())}
		c.In, c.batch = len(x.data), append(c.batch, x)
		if o.trained[x] {
			c.GradIn, wanted = c.In, append(wanted, x)
		}
	}
	end, seed := c.losses, t.seed(c.losses)
	c.batch = append(c.batch, seed)
	if c.out != nil {
		end, c.Out = c.out, c.out.shape.Size()
		if len(wanted) > 0 {
			c.gradOut = t.node(node{name: "gradient of the stage", shape: end.shape, data: make([]float32, c.Out)})
			seed, c.GradOut = c.gradOut, c.Out
		}
	}
	t.learnIn(c, b, ops)
	s := autodiff.New(t)
	if err := s.WantAll(append([]*node{end}, c.seen...)...); err != nil {
		return err
	}
	forward := len(s.Entries)
	c.forward = slices.Clip(s.Entries)
	c.Reads = c.Reads || slices.ContainsFunc(c.forward, func(e entry) bool {
		return slices.Contains(t.inputs, e.Node) || c.trim.train.mode(e.Node) != packing.Padded // the lengths come from the inputs
	})
	if len(wanted) == 0 {
		return nil
	}
	if err := t.backward(s, end, seed, wanted); err != nil {
		return err
	}
	for _, e := range recomputed(s, forward) {
		if e.Announce && e.Param == len(numbers) {
			c.gradIn = e.Node
			continue
		}
		if e.Announce {
			e.Param = numbers[e.Param]
		}
		if e.Announce && e.Param < len(t.params.nodes) {
			c.Params = append(c.Params, e.Param)
			if t.Sparse(e.Node) {
				b.Sparse = append(b.Sparse, e.Param)
			}
		}
		c.backward = append(c.backward, e)
	}
	return nil
}

// backward appends a chunk's backward pass to s. If the chunk reads a leaf only through non-differentiable
// operators, such as comparisons, the leaf gets a zero gradient here. Its real gradient comes from another stage.
func (t *tape) backward(s *autodiff.Schedule[*node], end, seed *node, wanted []*node) error {
	reached := map[*node]bool{end: true}
	for _, n := range slices.Backward(autodiff.Postorder(t, end)) {
		if reached[n] && n.op != nil {
			for i, has := range t.Differentiable(n) {
				reached[n.in[i]] = reached[n.in[i]] || has
			}
		}
	}
	var leaves []*node
	var places []int // index in wanted of each element of leaves
	var zeros []entry
	for i, n := range wanted {
		if reached[n] || t.traced == nil {
			leaves, places = append(leaves, n), append(places, i)
			continue
		}
		zero := t.node(node{name: "zero gradient", shape: n.shape, data: make([]float32, n.shape.Size())})
		zeros = append(zeros, entry{Node: zero}, entry{Node: zero, Param: i, Announce: true})
	}
	if _, err := s.Backward(end, seed, leaves); err != nil {
		return err
	}
	for i, e := range s.Entries {
		if e.Announce {
			s.Entries[i].Param = places[e.Param]
		}
	}
	s.Entries = append(s.Entries, zeros...)
	return nil
}

// learnIn finds the buffer updates, such as those of batch norms, whose statistics are computed by one of ops. It
// assigns them to the pipeline chunk c, and appends them to b.Learn.
func (t *tape) learnIn(c *chunk, b *Batch, ops []*node) {
	for _, l := range b.Learn {
		c.seenAt += l.Size
	}
	for i, l := range t.learn {
		if !slices.Contains(ops, t.seen[i]) {
			continue
		}
		l.States = nil
		for _, n := range t.learnt[i] {
			l.States = append(l.States, n.data)
		}
		b.Learn, c.seen = append(b.Learn, l), append(c.seen, t.seen[i])
	}
}

// write builds the chunk's program, which has three phases: forward, backward and weight gradients. If apart is not
// set, the backward phase also computes the weight gradients, and the last phase is empty.
func (c *chunk) write(apart bool, on program.Device) (*writer, error) {
	w := newWriter(nil)
	if isCPU(on) {
		w.trimming = c.trim.train
	}
	w.lend = true
	for _, n := range c.batch {
		w.keep(n)
	}
	w.write(c.forward)
	end := c.out
	if end == nil {
		end = c.losses
	}
	w.pause(append([]*node{end}, c.seen...)...)
	w.keep(c.gradOut)
	now, later := c.backward, []entry(nil)
	if apart {
		now, later = c.splitBackward()
	}
	w.write(now)
	w.pause(c.gradIn)
	w.write(later)
	w.pause()
	return w, w.err
}

// splitBackward splits the chunk's backward pass into the entries that compute the gradient of its input, and the
// remaining entries, which compute the weight gradients and can be deferred.
func (c *chunk) splitBackward() (input, weights []entry) {
	needed := map[*node]bool{}
	if c.gradIn != nil {
		for _, n := range autodiff.Postorder(c.tape, c.gradIn) {
			needed[n] = true
		}
	}
	for _, e := range c.backward {
		if needed[e.Node] && !e.Announce {
			input = append(input, e)
		} else {
			weights = append(weights, e)
		}
	}
	return input, weights
}

// keep makes the program copy the leaf tensor n and use the copy, because the next micro-batch overwrites the
// leaf's memory. It ignores a nil node.
func (w *writer) keep(n *node) {
	if _, kept := w.values[n]; n == nil || kept || w.err != nil {
		return
	}
	w.write([]entry{{Node: n}})
	w.values[n], w.err = w.Apply(op.Copy{}, w.values[n])
}

// pause ends the current phase of the program, such as a chunk's forward pass, and keeps the given values readable
// after it. It ignores nil nodes.
func (w *writer) pause(read ...*node) {
	var values []program.Value
	for _, n := range read {
		if n != nil && w.err == nil {
			values = append(values, w.paddedValue(n))
		}
	}
	w.Pause(values...)
	w.outputs = append(w.outputs, values...)
}

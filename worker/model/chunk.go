package model

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// The phases of a chunk's program.
const (
	forwardPhase = iota
	backwardPhase
	weightsPhase
)

// chunk is a run of layers in a stage. Its operators and their order are those of the whole network's step,
// so that it computes the same bits.
type chunk struct {
	worker.Chunk
	tape            *tape
	in, out         *node   // nil at the network's ends
	outputs, losses *node   // of the network
	gradOut, gradIn *node   // nil where none crosses
	batch           []*node // the leaves that hold something else for each micro-batch
	seen            []*node // what states are learnt from
	seenAt          int     // where that begins in Observed

	forward, backward []entry

	values  map[*node]program.Value // in the program that is reserved
	slots   []slot
	predict [2]*Planned // without and with losses; nil until they are needed
}

// schedule orders the passes of a chunk that consists of ops, and adds to b what it learns.
func (t *tape) schedule(c *chunk, b *Batch, built nn.Built, o outline, ops []*node) error {
	c.tape, c.outputs, c.losses = t, built.Output.Of.(*node), built.Loss.Of.(*node)
	c.batch = append(slices.Clone(t.inputs), t.mask)
	var wanted []*node // whose gradients are
	var numbers []int  // of the parameters among them
	for i, p := range t.params.nodes {
		if slices.ContainsFunc(ops, func(n *node) bool { return slices.Contains(n.in, p) }) {
			wanted, numbers = append(wanted, p), append(numbers, i)
		}
	}
	if x := c.in; x != nil { // another stage computes it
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
	c.Reads = slices.ContainsFunc(c.forward, func(e entry) bool { return slices.Contains(t.inputs, e.Node) })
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
			c.Params = append(c.Params, e.Param)
			if t.Sparse(e.Node) {
				b.Sparse = append(b.Sparse, e.Param)
			}
		}
		c.backward = append(c.backward, e)
	}
	return nil
}

// backward appends a chunk's backward pass to s. A leaf that the chunk reads without a gradient, as a comparison
// does, gets zeros: its gradient comes from another stage.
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
	var places []int // of leaves in wanted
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

// learnIn adds to a chunk and its Batch what is learnt from some operators.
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

// write makes the chunk's program of three phases. Only if apart is set has the last any work.
func (c *chunk) write(apart bool) (*writer, error) {
	w := newWriter()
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
		now, later = c.parted()
	}
	w.write(now)
	w.pause(c.gradIn)
	w.write(later)
	w.pause()
	return w, w.err
}

// parted is the backward pass as what the input's gradient needs, and the rest.
func (c *chunk) parted() (input, weights []entry) {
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

// keep copies a leaf, whose memory the next micro-batch takes. Nil is none.
func (w *writer) keep(n *node) {
	if _, kept := w.values[n]; n == nil || kept || w.err != nil {
		return
	}
	w.write([]entry{{Node: n}})
	w.values[n], w.err = w.Apply(op.Copy{}, w.values[n])
}

// pause ends a phase, after which some values are read. Nil ones are none.
func (w *writer) pause(read ...*node) {
	var values []program.Value
	for _, n := range read {
		if n != nil {
			values = append(values, w.values[n])
		}
	}
	w.Pause(values...)
}

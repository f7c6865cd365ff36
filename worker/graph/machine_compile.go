package graph

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// passBuilder copies a tapeGraph into a float32 graph, differentiates the copy, and lists in a machinePass what each run
// exchanges with the original nodes.
type passBuilder struct {
	float32Graph
	source   *tapeGraph
	schedule *schedule
	pass     *machinePass
	internal map[*G.Node]bool // nodes inside calls such as G.Conv2d, which the program never sees
	dropouts int
}

// compilePass compiles g for the modes that its operators are in. The caller must be inside withGorgonia.
func compilePass(g *tapeGraph) (*machinePass, error) {
	b := &passBuilder{
		float32Graph: newFloat32Graph(), source: g, schedule: newSchedule(),
		pass: &machinePass{reads: g.reads, draw: op.Draw{Train: true}}, internal: make(map[*G.Node]bool),
	}
	for _, o := range g.objectives {
		if err := b.differentiate(o); err != nil {
			return nil, err
		}
	}
	if b.schedule.Sparse() != nil {
		return nil, errors.New("sparse gradients need graph.New")
	}
	if err := b.addOutputs(); err != nil {
		return nil, err
	}
	low, err := lower(b.schedule, b.memory)
	if err != nil {
		return nil, err
	}
	p := b.pass
	p.memory = low.memory
	p.leaves = slices.DeleteFunc(p.leaves, func(l *leafInput) (unused bool) {
		v, used := low.values[b.copies[l.node]]
		l.value = v
		return !used
	})
	p.program, err = low.builder.Compile()
	return p, err
}

// differentiate schedules the forward and backward pass of an objective.
func (b *passBuilder) differentiate(o objective) error {
	cost, err := b.node(o.cost)
	if err != nil {
		return err
	}
	if _, err := b.schedule.Want(cost); err != nil {
		return err
	}
	params := make(G.Nodes, len(o.learnables))
	for i, n := range o.learnables {
		params[i] = b.copies[n]
	}
	first := len(b.schedule.Entries)
	if _, err := b.schedule.Backward(cost, b.scalar(1), params); err != nil {
		return err
	}
	for _, e := range b.schedule.Entries[first:] {
		if !e.Announce {
			continue
		}
		n := o.learnables[e.Param]
		b.pass.gradients = append(b.pass.gradients, &gradientOutput{newOutput(n.Deriv()), n, b.source.Accumulates(n)})
		if b.copies[n.Deriv()] == nil { // for nodes that use the gradient, such as its norm
			if b.copies[n.Deriv()], err = Apply(op.Reshape{To: op.DimsOf(n.Deriv().Shape()...)}, e.Node); err != nil {
				return err
			}
		}
	}
	return nil
}

// addOutputs schedules the nodes whose values the program can read after a run, and lists the others as omitted.
func (b *passBuilder) addOutputs() error {
	g, kept := b.source, make(map[*G.Node]bool)
	for _, n := range g.forward {
		if _, err := b.node(n); err != nil {
			return err
		}
	}
	hidden := hiddenFeatureMaps(g.forward)
	for _, n := range g.forward {
		kept[n] = !b.internal[n] && (g.Trace || !hidden[n])
	}
	for _, r := range g.reads {
		kept[r.node] = true
	}
	gradients := make(map[*G.Node]bool)
	for _, grad := range b.pass.gradients {
		gradients[grad.node] = true
	}
	for _, n := range slices.Concat(g.forward, g.backward) {
		switch {
		case gradients[n] || len(childrenOf(n)) == 0 && typeOf(n) != "randomOp":
		case !kept[n]:
			b.pass.omitted = append(b.pass.omitted, n)
		default:
			copied, err := b.node(n)
			if err != nil {
				return err
			}
			wanted, err := b.schedule.Want(copied)
			if err != nil {
				return err
			}
			b.pass.values = append(b.pass.values, &valueOutput{newOutput(n), wanted})
		}
	}
	return nil
}

// Limits up to which a 4-dimensional node between two layers keeps its value.
const (
	maxKeptElements  = 1 << 16
	maxImageChannels = 4
)

// hiddenFeatureMaps returns the large feature maps from which a later layer is computed. They make up most of a
// convolutional network's memory, and programs rarely read them. The nodes must be sorted operands first.
func hiddenFeatureMaps(sorted G.Nodes) map[*G.Node]bool {
	feedsLayer, hidden := make(map[*G.Node]bool), make(map[*G.Node]bool)
	for _, n := range slices.Backward(sorted) {
		for _, operand := range childrenOf(n) {
			feedsLayer[operand] = feedsLayer[operand] || feedsLayer[n] || typeOf(n) == "linAlgBinOp"
		}
		s := n.Shape()
		hidden[n] = feedsLayer[n] && len(s) == 4 && s[1] > maxImageChannels && s.TotalSize() > maxKeptElements
	}
	return hidden
}

// node returns the copy of n, and first copies n and its operands if necessary.
func (b *passBuilder) node(n *G.Node) (made *G.Node, err error) {
	if made = b.copies[n]; made != nil {
		return made, nil
	}
	if err := checkCompilable(n); err != nil {
		return nil, err
	}
	operands := make(G.Nodes, len(childrenOf(n)))
	for i, child := range childrenOf(n) {
		if operands[i], err = b.node(child); err != nil {
			return nil, err
		}
	}
	switch t := typeOf(n); {
	case t == "constantScalar" && isFloat(n):
		var x [1]float32
		err = store(x[:], n.Value())
		made = b.scalar(x[0])
	case t == "randomOp":
		var noise noiseInput
		noise, err = newNoiseInput(stockNode{n})
		b.pass.noise = append(b.pass.noise, noise)
		made = b.leaf(typeFor(n), n.Shape(), noise.data)
	case len(operands) == 0:
		l := newLeafInput(n)
		b.pass.leaves = append(b.pass.leaves, l)
		made = b.leaf(typeFor(n), n.Shape(), l.data)
	case t == "dropoutOp":
		made, err = b.dropout(stockNode{n}, operands[0])
	case t == "BatchNormOp":
		made, err = b.batchNorm(stockNode{n}, operands[0])
	default:
		if made, err = b.operator(n, operands); err == nil {
			made = b.fuse(n, made)
		}
	}
	b.copies[n] = made
	return made, err
}

// fuse returns a faster or more stable form of made, which is the copy of n.
func (b *passBuilder) fuse(n, made *G.Node) *G.Node {
	in := childrenOf(n)
	switch f := functionOf(n); {
	case !isFloat(n) || f == "^": // G.Norm keeps gorgonia's formula, as it does in an export
		return made
	case f == "*" && functionOf(in[1]) == ">=" && childrenOf(in[1])[0] == in[0] && scalarOf(childrenOf(b.copies[in[1]])[1]) == 0:
		b.internal[in[1]] = true // the mask of G.Rectify
	}
	better := rewritten(made)
	if better == nil || !slices.Equal(better.Shape(), made.Shape()) {
		return made
	}
	if typeOf(n) == "transposeOp" { // G.Conv2d
		product := childrenOf(in[0])[0]
		patches, filters := childrenOf(product)[0], childrenOf(product)[1]
		for _, part := range (G.Nodes{in[0], product, filters, patches, childrenOf(patches)[0]}) {
			b.internal[part] = true
		}
	}
	return better
}

// scalar returns a constant. gorgonia merges constants by name, so the name has all digits.
func (b *passBuilder) scalar(x float32) *G.Node {
	return b.graph.AddNode(G.NewConstant(x, G.WithName(fmt.Sprint("gorun ", x))))
}

// dropout copies a G.Dropout in its current mode.
func (b *passBuilder) dropout(n stockNode, x *G.Node) (*G.Node, error) {
	p := b.pass
	drop := op.Dropout{Layer: strconv.Itoa(b.dropouts)}
	if n.field("isTraining").Bool() {
		drop.P = float32(n.field("probability").Float())
	}
	made, err := Apply(drop, x)
	if err != nil {
		return nil, err
	}
	b.dropouts++
	for row := len(p.draw.Samples); row < x.Shape()[0]; row++ {
		p.draw.Samples = append(p.draw.Samples, row)
	}
	return made, nil
}

package graph

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// source holds the user's build function (see New) and the state that all of its calls share.
type source struct {
	build    func(g *G.ExprGraph, rows int) (Net, error)
	frozen   func(name string) bool // reports whether a tensor was frozen by Freeze
	analysis *rowAnalysis           // nil until the first description is complete
	bindings bindings
	batch    int              // global batch size of the current step; 0 outside a session
	last     *description     // keeps alive the nodes that the program is most likely to hold
	orders   map[string][]int // gradient orders, keyed by the parameter names

	discarded []discarded // graphs that were built but not used since the last complete description
}

// discarded is a graph that the user's build function created but that is not compiled. The user's program may
// still hold its nodes.
type discarded struct {
	graph *G.ExprGraph
	rows  int
}

// description is the graph from one call of the user's build function, prepared for training. It has been checked,
// its leaves are bound to memory, and gorun's operators replace those of gorgonia that can't be used.
//
// The tensors params[i] and states[i] hold the values of the nodes Net.Params[i] and Net.States[i]. Net.Losses has
// one value per row.
type description struct {
	Net
	graph          *G.ExprGraph
	rows           int
	params, states []worker.Tensor
	mask           *G.Node               // the rows' weights, all 1 at first
	seed           *G.Node               // the mask in the shape of Losses
	memory         map[*G.Node][]float32 // memory of every leaf except constants

	unnamed    int         // number of leaves that build did not name
	variables  G.Nodes     // leaves that Net doesn't list
	constants  G.Nodes     // tensor constants
	dropouts   G.Nodes     // made by G.Dropout
	norms      G.Nodes     // made by G.BatchNorm
	statistics []statistic // running statistics of the batch norms
	cost       *G.Node     // Net.Losses as build returned it, if that is a scalar
	terms      []summand   // the terms whose sum is cost
	reads      []read      // calls of G.Read
	notices    []string
}

// describe builds the graph for the given number of rows, with the model's current weights. It must be called
// inside withGorgonia.
func (m *Model) describe(rows int) (*description, error) {
	params, states := m.weights()
	return m.source.describe(rows, params, states)
}

// redescribe calls the user's build function again with the compiled batch size, so that its latest nodes have that
// size. A program that keeps those nodes can then go on calling G.Let on them. This is needed only if the graph has
// a variable (a leaf that the Net doesn't list) that depends on the batch size.
func (m *Model) redescribe() error {
	if m.Rows() == 0 || !m.source.bindings.hasLocals() {
		return nil
	}
	params, states := m.weights()
	_, err := m.source.describeAtLeast(m.Rows(), params, states)
	return err
}

// describe calls the user's build function for a batch size of rows, and binds the graph to params and states. If
// those are nil, they are allocated and get the graph's initial values.
func (s *source) describe(rows int, params, states []worker.Tensor) (*description, error) {
	d, err := s.runBuild(rows)
	if err != nil {
		return nil, err
	}
	if s.analysis == nil {
		return d, s.analyze(d)
	}
	if d.unnamed < s.analysis.unnamed {
		return nil, mergedError("gorgonia merges two unnamed nodes because they have the same shape")
	}
	return d, s.complete(d, params, states)
}

// runBuild calls the user's build function and checks its result. It finds the nodes that need special treatment,
// such as dropouts, batch norms and a scalar loss.
func (s *source) runBuild(rows int) (*description, error) {
	if err := s.bindings.collect(); err != nil {
		return nil, err
	}
	g, net, err := s.describeUnmerged(rows)
	if err != nil {
		return nil, err
	}
	net.Params, net.States, net.Learn = slices.Clone(net.Params), slices.Clone(net.States), slices.Clone(net.Learn)
	d := &description{Net: net, graph: g, rows: rows, mask: Mask(g, rows), memory: make(map[*G.Node][]float32)}
	d.findReads()
	rewrite(ancestors(d.roots()...))
	if err := refuse(ancestors(d.needed()...)); err != nil {
		return nil, err
	}
	for _, n := range ancestors(d.roots()...) {
		switch typeOf(n) {
		case "dropoutOp":
			d.dropouts = append(d.dropouts, n)
		case "BatchNormOp":
			d.norms = append(d.norms, n)
		case "constantTensor":
			d.constants = append(d.constants, n)
		}
	}
	if err := d.shareAffines(); err != nil {
		return nil, err
	}
	listed := d.listed()
	for _, n := range ancestors(d.roots()...) {
		if n.IsVar() && !listed[n] && givenName(n) != maskName && storable(n) {
			d.variables = append(d.variables, n)
		}
	}
	d.name()
	if net.Losses.Shape().TotalSize() == 1 && (rows > 1 || s.analysis != nil && s.analysis.scalar) {
		d.cost = net.Losses
		d.terms = d.termsOf(d.cost)
	}
	return d, nil
}

// roots returns the nodes whose values some pass needs: the losses, outputs, batch statistics and arguments of
// G.Read.
func (d *description) roots() G.Nodes {
	roots := append(d.needed(), d.results()[1:]...)
	for _, r := range d.reads {
		roots = append(roots, r.node)
	}
	return roots
}

// listed returns the set of nodes in the Net's Inputs, Params and States.
func (d *description) listed() map[*G.Node]bool {
	listed := make(map[*G.Node]bool)
	for _, n := range slices.Concat(d.Inputs, d.Params, d.States) {
		listed[n] = true
	}
	return listed
}

// complete finishes a graph that runBuild returned. It replaces dropouts and batch norms, splits a scalar loss by
// row, applies Freeze, and binds the leaves to memory.
func (s *source) complete(d *description, params, states []worker.Tensor) error {
	if err := d.replaceDropouts(s.analysis.dropouts); err != nil {
		return err
	}
	if err := d.replaceNorms(s.analysis.norms, s.frozen); err != nil {
		return err
	}
	if err := d.splitCost(s.analysis.terms); err != nil {
		return err
	}
	d.freeze(s.frozen)
	if err := s.bindLeaves(d, params, states); err != nil {
		return err
	}
	d.shareStatistics()
	s.bindings.addReads(d.reads)
	s.last = d
	for _, other := range s.discarded {
		if err := s.bindings.addByName(other.graph.Inputs(), other.rows); err != nil {
			return err
		}
	}
	s.discarded = nil
	return nil
}

// bindLeaves gives memory to the inputs, parameters, states and variables, and to the mask.
func (s *source) bindLeaves(d *description, params, states []worker.Tensor) (err error) {
	weights := slices.Concat(d.Params, d.States)
	local := slices.Clone(d.variables)
	for _, name := range s.analysis.shared {
		i := slices.IndexFunc(local, func(n *G.Node) bool { return n.Name() == name })
		if i < 0 {
			return fmt.Errorf("node %s is missing: build must describe the same network for any number of rows", name)
		}
		d.States = append(d.States, local[i])
		local = slices.Delete(local, i, i+1)
	}
	d.params, d.states = params, states
	if params == nil {
		if d.params, d.states, err = d.allocate(); err != nil {
			return err
		}
		if states != nil {
			d.states = states
		}
	}
	if err := errors.Join(match(d.params, d.Params), match(d.states, d.States)); err != nil {
		return err
	}
	tensors := slices.Concat(d.params, d.states)
	for i, n := range slices.Concat(d.Params, d.States) {
		d.memory[n] = kernels.As[float32](tensors[i].Data)
		if i < len(weights) {
			err = s.bindings.addWeight(n, d.memory[n])
		} else {
			err = s.bindings.addShared(n, d.memory[n])
		}
		if err != nil {
			return err
		}
	}
	for _, n := range local {
		if d.memory[n], err = s.bindings.addLocal(n, d.rows); err != nil {
			return err
		}
	}
	for _, n := range d.Inputs {
		if err := d.let(n, make([]float32, n.Shape().TotalSize())); err != nil {
			return err
		}
	}
	ones := slices.Repeat([]float32{1}, d.rows)
	d.seed = G.NewTensor(d.graph, tensor.Float32, d.Losses.Dims(), G.WithShape(d.Losses.Shape()...), G.WithName(maskName))
	return errors.Join(d.let(d.mask, ones), d.let(d.seed, ones))
}

// allocate allocates the parameters and states and sets their initial values.
func (d *description) allocate() (params, states []worker.Tensor, err error) {
	all := []worker.Tensor{}
	for _, n := range slices.Concat(d.Params, d.States) {
		if n.Value() == nil && !slices.Contains(d.variables, n) {
			return nil, nil, fmt.Errorf("parameter %s has no initial value: give it gorgonia.WithInit", n.Name())
		}
		data, err := initialValue(n)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, worker.Tensor{Name: n.Name(), Shape: n.Shape(), Data: kernels.Of(data)})
	}
	return all[:len(d.Params):len(d.Params)], all[len(d.Params):], nil
}

// match checks that the nodes of a new graph have the same names and shapes as the tensors of an earlier graph.
func match(tensors []worker.Tensor, nodes G.Nodes) error {
	if len(nodes) != len(tensors) {
		return fmt.Errorf("build describes %d parameters, but an earlier call described %d", len(nodes), len(tensors))
	}
	for i, n := range nodes {
		t := tensors[i]
		if n.Name() != t.Name {
			return fmt.Errorf("parameter %d is %s, but was %s in an earlier call of build: names must not depend on the number of rows", i, n.Name(), t.Name)
		}
		if !n.Shape().Eq(t.Shape) {
			return fmt.Errorf("the shape of parameter %s depends on the batch size, but ranks share batches: "+
				"give it one row and broadcast that, as with G.BroadcastAdd, %s", t.Name, orOwnLoop)
		}
	}
	return nil
}

// let binds a leaf to memory.
func (d *description) let(n *G.Node, data []float32) error {
	d.memory[n] = data
	value, _ := valueOver(n, data) // passes read data, not the value
	if err := G.Let(n, value); err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	return nil
}

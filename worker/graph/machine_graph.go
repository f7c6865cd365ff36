package graph

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// tapeGraph divides the nodes of a tape machine into those that the program has built and those that G.Grad has added.
// A Machine compiles the former and differentiates them itself, because G.Grad's nodes can't use fused operators.
type tapeGraph struct {
	*inside.Tape
	objectives []objective
	forward    G.Nodes // operands first
	backward   G.Nodes
	reads      []read

	training []*bool // the mode of each Dropout and BatchNorm
	key      []byte  // memory for modes
	slices   []watchedSlice
}

// objective holds the arguments of one call of G.Grad.
type objective struct {
	cost       *G.Node
	learnables G.Nodes
}

// watchedSlice holds the bounds that a G.Slice was compiled with. A program can change them between runs.
type watchedSlice struct {
	live   *tensor.Slice
	bounds [3]int
}

var errFloat64 = errors.New("it has float64 nodes: to compute them in float32, use job.Float32Machine")

// newTapeGraph analyzes the nodes of a tape machine. An error says why they can't be compiled.
func newTapeGraph(tape *inside.Tape, allowFloat32 bool) (_ *tapeGraph, err error) {
	if tape.Debug != "" {
		return nil, fmt.Errorf("%s inspects each instruction: remove that option", tape.Debug)
	}
	g := &tapeGraph{Tape: tape}
	nodes := ancestors(slices.SortedFunc(slices.Values(tape.Nodes), func(a, b *G.Node) int { return cmp.Compare(a.ID(), b.ID()) })...)
	if g.objectives, err = findObjectives(nodes); err != nil {
		return nil, err
	}
	added := addedByGrad(nodes, g.objectives)
	if err := checkGradientNodes(g.objectives, added); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		switch {
		case typeOf(n) == "readOp":
			g.reads = append(g.reads, readOf(n))
		case added[n]:
			g.backward = append(g.backward, n)
		default:
			if err := checkCompilable(n); err != nil {
				return nil, err
			}
			g.forward = append(g.forward, n)
			g.watch(stockNode{n})
		}
	}
	if !allowFloat32 && slices.ContainsFunc(g.forward, func(n *G.Node) bool { return n.Dtype() == tensor.Float64 }) {
		return nil, errFloat64
	}
	return g, nil
}

// findObjectives recovers the calls of G.Grad whose results are among nodes. Each call makes the constant 1 the
// derivative of its cost, and then sets Deriv on every node between the cost and the learnables.
func findObjectives(nodes G.Nodes) (objectives []objective, err error) {
	listed, costOf := G.NewNodeSet(nodes...), make(map[*G.Node]*G.Node)
	isLearnable := func(n *G.Node) bool { return len(childrenOf(n)) == 0 && listed.Contains(n.Deriv()) }
	var visit func(n *G.Node, o *objective)
	visit = func(n *G.Node, o *objective) {
		if cost := costOf[n]; cost != nil {
			if cost != o.cost {
				err = errors.New("the costs of two calls of G.Grad share differentiated nodes")
			}
			return
		}
		costOf[n] = o.cost
		if isLearnable(n) {
			o.learnables = append(o.learnables, n)
		}
		for _, operand := range differentiatedOperands(n) {
			visit(operand, o)
		}
	}
	for _, seed := range nodes {
		if typeOf(seed) != "constantScalar" || seed.Value().Data() != 1.0 && !isOne(seed) {
			continue
		}
		for _, n := range seed.DerivOf() { // a cost precedes its summands, which have the same derivative
			if costOf[n] != nil || !listed.Contains(n) {
				continue
			}
			o := objective{cost: n}
			if visit(n, &o); o.learnables != nil {
				objectives = append(objectives, o)
			}
		}
	}
	if slices.ContainsFunc(nodes, func(n *G.Node) bool { return isLearnable(n) && costOf[n] == nil }) {
		return nil, errors.New("its gradients come from G.Backpropagate, or it lacks their cost")
	}
	return objectives, err
}

// differentiatedOperands returns the operands of n to which G.Grad has passed a gradient.
func differentiatedOperands(n *G.Node) (operands G.Nodes) {
	o, ok := n.Op().(G.SDOp)
	if !ok {
		return nil
	}
	wrt := o.DiffWRT(len(childrenOf(n)))
	for i, operand := range childrenOf(n) {
		if i < len(wrt) && wrt[i] && operand.Deriv() != nil {
			operands = append(operands, operand)
		}
	}
	return operands
}

var groupOffset = fieldOffset[G.Node, string]("group")

// addedByGrad returns the nodes that G.Grad has added, including the gradients that it has computed but not used.
func addedByGrad(nodes G.Nodes, objectives []objective) map[*G.Node]bool {
	if objectives == nil {
		return nil
	}
	var gradients G.Nodes
	for _, n := range nodes {
		group := *(*string)(unsafe.Add(unsafe.Pointer(n), groupOffset))
		if n.DerivOf() != nil || group == "gradients" || group == "undifferentiated nodes" {
			gradients = append(gradients, n)
		}
	}
	added := make(map[*G.Node]bool)
	for _, n := range ancestors(gradients...) {
		added[n] = true
	}
	for _, o := range objectives {
		for _, n := range ancestors(o.cost) {
			delete(added, n)
		}
	}
	return added
}

// checkGradientNodes returns an error if a result of G.Grad can't receive the gradient that the compiled program computes.
func checkGradientNodes(objectives []objective, added map[*G.Node]bool) error {
	for _, o := range objectives {
		for _, n := range o.learnables {
			switch grad := n.Deriv(); {
			case grad.Shape().TotalSize() != n.Shape().TotalSize():
				return fmt.Errorf("G.Grad gives %s a gradient of shape %v", describeLeaf(n), grad.Shape())
			case !added[grad] && typeOf(grad) != "constantScalar":
				return fmt.Errorf("a cost depends on the gradient of %s", describeLeaf(n))
			}
		}
	}
	return nil
}

// checkCompilable returns an error if the compiled program would not compute what the tape machine computes for n.
func checkCompilable(n *G.Node) error {
	switch t := typeOf(n); {
	case t == "letOp":
		return errors.New("gorun has no kernel for G.Set")
	case t == "dropoutOp" || t == "BatchNormOp":
	case fallsBack(n):
		return fmt.Errorf("gorun has no kernel for %v", fallback{n})
	case isFloat(n) || n.Dtype() == tensor.Bool:
	case !isInteger(n):
		return fmt.Errorf("%s is %v", place(n), n.Dtype())
	case slices.Contains([]string{"elemUnaryOp", "elemBinOp", "linAlgBinOp", "tensordotOp", "sumOp"}, t):
		return fmt.Errorf("%s is integer arithmetic, which float32 may round", place(n))
	}
	if a, ok := n.Op().(*opAdapter); ok {
		switch a.Op.(type) {
		case op.Random, op.BatchNorm, op.BatchMoments:
			return fmt.Errorf("%T has a training mode only in graph.New", a.Op)
		}
	}
	return nil
}

func isFloat(n *G.Node) bool { return n.Dtype() == tensor.Float32 || n.Dtype() == tensor.Float64 }

// watch records the attributes of n that the program can change between runs.
func (g *tapeGraph) watch(n stockNode) {
	switch typeOf(n.Node) {
	case "dropoutOp":
		g.training = append(g.training, attribute[bool](n, "isTraining"))
	case "BatchNormOp":
		g.training = append(g.training, attribute[bool](n, "training"))
	case "sliceOp":
		live := attribute[tensor.Slice](n, "Slice")
		g.slices = append(g.slices, watchedSlice{live, boundsOf(*live)})
	}
}

// attribute returns the address of a field of n's operator, which must be a pointer to a struct.
func attribute[T any](n stockNode, name string) *T { return (*T)(n.field(name).Addr().UnsafePointer()) }

func boundsOf(s tensor.Slice) [3]int {
	if s == nil {
		return [3]int{}
	}
	return [3]int{s.Start(), s.End(), s.Step()}
}

// checkSlices returns an error if the bounds of a slice are not the compiled ones.
func (g *tapeGraph) checkSlices() error {
	if slices.ContainsFunc(g.slices, func(s watchedSlice) bool { return boundsOf(*s.live) != s.bounds }) {
		return errors.New("the bounds of a G.Slice change between runs: use G.ByIndices")
	}
	return nil
}

// modes returns a byte for the mode of each Dropout and BatchNorm. The result is valid until the next call.
func (g *tapeGraph) modes() []byte {
	g.key = g.key[:0]
	for _, training := range g.training {
		mode := byte('e')
		if *training {
			mode = 't'
		}
		g.key = append(g.key, mode)
	}
	return g.key
}

package graph

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	G "gorgonia.org/gorgonia"
)

// gorgonia returns an existing node in place of a new one with the same hash, and some hashes omit an argument. The
// hash of a slice includes only the lowest byte of its bounds, so x[256:384] returns the node of x[0:128]. The hash
// of a constant includes only its printed form, which for a large tensor shows just the corners.
//
// A graph records how often a node was requested, but not with which arguments. If a node with such a hash may
// have been requested twice, build is called again on a graph that merges neither that node nor its users.

// Byte offsets of the unexported fields of G.Node and G.ExprGraph that gorgonia uses to look up nodes.
var (
	hashOffset   = fieldOffset[G.Node, uint32]("hash")
	allOffset    = fieldOffset[G.ExprGraph, G.Nodes]("all")
	byIDOffset   = fieldOffset[G.ExprGraph, map[int64]int]("byID")
	byHashOffset = fieldOffset[G.ExprGraph, map[uint32]*G.Node]("byHash")
	evacOffset   = fieldOffset[G.ExprGraph, map[uint32]G.Nodes]("evac")
	usersOffset  = fieldOffset[G.ExprGraph, map[*G.Node]G.Nodes]("to")
)

func graphField[T any](g *G.ExprGraph, offset uintptr) *T {
	return (*T)(unsafe.Add(unsafe.Pointer(g), offset))
}

var errAveragePool1D = errors.New("G.AveragePool1D computes a maximum in gorgonia: " +
	"call G.AveragePool2D with a kernel of 1 × k")

// describeUnmerged calls the user's build function, and returns a graph without wrongly merged nodes. gorgonia
// merges nodes by hash, and calls with different arguments can produce the same hash. If that may have happened,
// describeUnmerged builds the graph again with merging disabled for those hashes.
func (s *source) describeUnmerged(rows int) (*G.ExprGraph, Net, error) {
	first := G.NewGraph()
	net, err := describe(s.build, first, rows)
	if err != nil {
		return nil, net, err
	}
	hashes := ambiguousHashes(first, net, true)
	if len(hashes) == 0 {
		return first, net, nil
	}
	s.discarded = append(s.discarded, discarded{first, rows})
	g, again, err := s.describeGuarded(rows, hashes)
	// A guarded constant belongs to no graph, so gorgonia can't apply an operator to it alone.
	if err != nil && strings.Contains(err.Error(), "No Graph Supplied") {
		return s.describeGuarded(rows, ambiguousHashes(first, net, false))
	}
	return g, again, err
}

// describeGuarded calls the user's build function on a graph in which gorgonia merges no nodes with the given
// hashes. The map value is true if the hash belongs to a constant.
func (s *source) describeGuarded(rows int, hashes map[uint32]bool) (*G.ExprGraph, Net, error) {
	g := G.NewGraph()
	guards := make(map[uint32]*guard)
	for hash, constant := range hashes {
		guards[hash] = newGuard(g, hash)
		guards[hash].several = constant // a new constant is first seen as an operand
	}
	net, err := describe(s.build, g, rows)
	if err != nil {
		return nil, net, err
	}
	guarded := func(n *G.Node) bool { return guards[n.Hashcode()] != nil }
	forgotten := forgotRequests(g)
	for _, n := range ancestors(slices.Concat(net.needed(), net.results())...) {
		exposed := !guarded(n) && (hasLossyHash(n) || slices.ContainsFunc(childrenOf(n), guarded))
		switch {
		case guarded(n) && guards[n.Hashcode()].averagePool:
			return nil, net, errAveragePool1D
		case exposed && (requestedTwice(n) || forgotten && typeOf(n) == "sliceOp"):
			return nil, net, fmt.Errorf("gorgonia may have merged different calls of %s, because build creates a different graph "+
				"each time: give nodes the same names and constants the same values in each call", callOf(n))
		}
	}
	removeGuards(g, guards)
	return g, net, nil
}

// ambiguousHashes returns the hashes of the needed nodes that gorgonia may have merged from different calls, and of
// all nodes that depend on them. The map value is true if the hash belongs to a constant.
func ambiguousHashes(g *G.ExprGraph, net Net, constants bool) map[uint32]bool {
	hashes := make(map[uint32]bool)
	forgotten := forgotRequests(g)
	for _, n := range ancestors(slices.Concat(net.needed(), net.results())...) {
		switch {
		case hasLossyHash(n) && (forgotten || requestedTwice(n)), isPool1D(n):
			hashes[n.Hashcode()] = false
		case constants && typeOf(n) == "constantTensor" && (forgotten || len(usersOf(g, n)) > 1) && printsInPart(n):
			hashes[n.Hashcode()] = true
		}
	}
	if len(hashes) == 0 {
		return nil
	}
	for _, n := range g.AllNodes() { // operands come first
		for _, child := range childrenOf(n) {
			if _, ambiguous := hashes[child.Hashcode()]; ambiguous {
				hashes[n.Hashcode()] = false
			}
		}
	}
	return hashes
}

// printsInPart reports whether the printed form of n's value omits elements. gorgonia hashes a constant by its
// printed form.
func printsInPart(n *G.Node) bool {
	text := fmt.Sprint(n.Value())
	return strings.Contains(text, "...") || strings.Contains(text, ".\n.\n")
}

// usersOf returns the nodes that n is an operand of, once for each call that has returned them.
func usersOf(g *G.ExprGraph, n *G.Node) G.Nodes {
	return (*graphField[map[*G.Node]G.Nodes](g, usersOffset))[n]
}

// hasLossyHash reports whether gorgonia's hash of n omits part of the operator's arguments, so that a different
// call can have the same hash.
func hasLossyHash(n *G.Node) bool {
	switch typeOf(n) {
	case "sliceOp":
		shape, axis := childrenOf(n)[0].Shape(), stockNode{n}.int("along")
		return !stockNode{n}.field("Slice").IsNil() && axis < len(shape) && shape[axis] > 256
	case "softmaxOp", "sparsemaxOp", "im2colOp", "maxPoolOp", "avgPoolOp", "GroupNormOp":
		return true
	}
	return false
}

// isPool1D reports whether G.MaxPool1D may have made n. G.AveragePool1D makes the same node.
func isPool1D(n *G.Node) bool {
	if typeOf(n) != "maxPoolOp" {
		return false
	}
	p := poolOf(stockNode{n})
	return p.kernel[0] == 1 && p.stride[0] == 1 && p.before[0] == 0
}

// requestedTwice reports whether several gorgonia calls have returned the same node n. Each such call adds the
// edges to n's operands again.
func requestedTwice(n *G.Node) bool {
	count := func(list G.Nodes, x *G.Node) (times int) {
		for _, y := range list {
			if y == x {
				times++
			}
		}
		return times
	}
	operand := childrenOf(n)[0]
	return count(usersOf(n.Graph(), operand), n) > count(childrenOf(n), operand)
}

// forgotRequests reports whether G.Grad has run on g. G.Grad removes the repeated edges that requestedTwice counts,
// so merged nodes can then not be detected.
func forgotRequests(g *G.ExprGraph) bool {
	return slices.ContainsFunc(g.AllNodes(), func(n *G.Node) bool { return n.Deriv() != nil })
}

// guard keeps a graph from merging the nodes with one hash. It is the operator of the first node in the graph's
// collision list for that hash, so gorgonia calls its Hashcode before it compares a new node with the others.
type guard struct {
	G.Op
	node        *G.Node
	lists       map[uint32]G.Nodes
	hash        uint32
	several     bool // more than one node has the hash
	averagePool bool // G.AveragePool1D has requested a node with the hash
}

func newGuard(g *G.ExprGraph, hash uint32) *guard {
	o := &guard{node: new(G.Node), lists: *graphField[map[uint32]G.Nodes](g, evacOffset), hash: hash}
	setOp(o.node, o)
	o.lists[hash] = G.Nodes{o.node}
	(*graphField[map[uint32]*G.Node](g, byHashOffset))[hash] = nil // marks a collision
	return o
}

// Hashcode prevents a merge, as a side effect. gorgonia calls it while it searches the collision list for a node
// that equals a new one. Hashcode removes all other nodes from the list, so that the search finds nothing. The
// guard's own node stays, but it has no operands and so equals no other node.
//
// gorgonia also searches the list for each operand of a new node, and gives the operand a new ID if it isn't found.
// That would change node names, which are made from IDs. Hashcode therefore leaves the list intact for such a
// search, as long as only one node has had the hash.
func (o *guard) Hashcode() uint32 {
	list := o.lists[o.hash]
	if !o.several && len(list) > 1 && calledBy("gorgonia.org/gorgonia.(*Node).fixChildren") {
		return 0
	}
	o.several = o.several || len(list) > 1
	for i := range list {
		list[i] = o.node // gorgonia is iterating over this array
	}
	o.lists[o.hash] = list[:1]
	o.averagePool = o.averagePool || calledBy("gorgonia.org/gorgonia.AveragePool1D")
	return 0
}

// calledBy reports whether the named function is among the nearest callers on the stack.
func calledBy(function string) bool {
	var callers [12]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		if frame.Function == function || !more {
			return frame.Function == function
		}
	}
}

// removeGuards removes the guards that kept gorgonia from merging nodes in g. It gives each guarded node its own
// hash, so that later nodes are merged correctly. It also removes duplicates from the graph's list of nodes. These
// arise because gorgonia adds a guarded node to the list again when it is used as an operand.
func removeGuards(g *G.ExprGraph, guards map[uint32]*guard) {
	all, byHash := graphField[G.Nodes](g, allOffset), *graphField[map[uint32]*G.Node](g, byHashOffset)
	seen := make(map[*G.Node]bool)
	*all = slices.DeleteFunc(*all, func(n *G.Node) bool {
		repeated := seen[n]
		seen[n] = true
		return repeated
	})
	clear(*graphField[map[int64]int](g, byIDOffset))
	copies := make(map[*G.Node]*G.Node) // of constants, which the program may use in other graphs too
	for i, n := range *all {
		for k, child := range childrenOf(n) {
			childrenOf(n)[k] = cmp.Or(copies[child], child)
		}
		hash := n.Hashcode()
		if guards[hash] == nil {
			continue
		}
		if n.Graph() == nil {
			own := *n
			G.In(g)(&own)
			copies[n], (*all)[i] = &own, &own
			n = &own
		}
		for taken := true; taken; _, taken = byHash[hash] {
			hash = hash*1664525 + 1013904223 // a generator that visits every uint32
		}
		*(*uint32)(unsafe.Add(unsafe.Pointer(n), hashOffset)), byHash[hash] = hash, n
	}
	for hash := range guards {
		delete(byHash, hash)
		delete(*graphField[map[uint32]G.Nodes](g, evacOffset), hash)
	}
}

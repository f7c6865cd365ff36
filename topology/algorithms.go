package topology

import "fmt"

// Named is a registered algorithm. Its ID identifies it in network messages, and its name in flags and logs.
type Named struct {
	ID   uint8  // wire ID; never reused for another algorithm
	Name string // unique within a Kind
	Kind Kind
	make func(root int) Algorithm
}

// Algorithm returns the function that builds n's plans for the given root rank. Operations without a root ignore
// the argument.
func (n Named) Algorithm(root int) Algorithm { return n.make(root) }

// Algorithms returns all registered algorithms, grouped by operation. A number in a name is the number of segments
// or rings.
func Algorithms() []Named { return append([]Named(nil), algorithms...) }

// AlgorithmsFor returns the algorithms for an operation, in the order that Select prefers them. Simple algorithms
// come first, and among the segmented ones, those that pipeline best.
func AlgorithmsFor(k Kind) []Named {
	var of []Named
	for _, n := range algorithms {
		if n.Kind == k {
			of = append(of, n)
		}
	}
	return of
}

// Find returns the algorithm with the given name for an operation.
func Find(k Kind, name string) (Named, error) {
	names := ""
	for _, n := range AlgorithmsFor(k) {
		if n.Name == name {
			return n, nil
		}
		names += ", " + n.Name
	}
	if names == "" {
		return Named{}, fmt.Errorf("topology: unknown operation %d", k)
	}
	return Named{}, fmt.Errorf("topology: unknown %v algorithm %q; choose one of %s", k, name, names[2:])
}

// Barrier returns a plan that no rank can finish until all ranks have started it. The plan is an all-reduce of a
// single chunk. The caller must run it on non-empty data, because empty messages are skipped.
func Barrier(w World, rank int) Plan { return Doubling(w, rank) }

// severalRings is the ID of the multi-ring algorithm, for networks that limit each connection to a fraction of the
// host's bandwidth.
const severalRings = 14

// parameterServer is the ID of the ParameterServer all-reduce, which exists only as a baseline for comparison.
// Select never chooses it.
const parameterServer = 15

var algorithms = []Named{
	// The pipelined ring algorithms come first because they tolerate jitter. A rank delays no other rank unless it
	// falls behind by more than its neighbors have buffered.
	{1, "ring", AllReduce, unrooted(Ring)},
	{13, "hierarchical-16", AllReduce, unrooted(HierarchicalIn(16))},
	{12, "hierarchical-4", AllReduce, unrooted(HierarchicalIn(4))},
	{severalRings, "rings-4", AllReduce, unrooted(RingsIn(4))},
	{2, "halving-doubling", AllReduce, unrooted(HalvingDoubling)},
	{3, "doubling", AllReduce, unrooted(Doubling)},
	{4, "circulant", AllReduce, unrooted(Circulant)},
	{5, "direct", AllReduce, unrooted(Direct)},
	{6, "tree", AllReduce, unrooted(Tree)},
	{7, "tree-8", AllReduce, unrooted(TreeIn(8))},
	{8, "double-tree", AllReduce, unrooted(DoubleTreeIn(1))},
	{9, "double-tree-8", AllReduce, unrooted(DoubleTreeIn(8))},
	{10, "double-tree-32", AllReduce, unrooted(DoubleTreeIn(32))},
	{11, "hierarchical", AllReduce, unrooted(Hierarchical)},
	{parameterServer, "parameter-server", AllReduce, unrooted(ParameterServer)},
	{20, "ring", ReduceScatter, unrooted(RingReduceScatter)},
	{21, "circulant", ReduceScatter, unrooted(CirculantReduceScatter)},
	{22, "direct", ReduceScatter, unrooted(DirectReduceScatter)},
	{30, "ring", AllGather, unrooted(RingAllGather)},
	{31, "circulant", AllGather, unrooted(CirculantAllGather)},
	{32, "direct", AllGather, unrooted(DirectAllGather)},
	{40, "binomial", Broadcast, BroadcastFrom},
	{41, "chain-8", Broadcast, func(root int) Algorithm { return BroadcastChain(root, 8) }},
	{42, "chain-32", Broadcast, func(root int) Algorithm { return BroadcastChain(root, 32) }},
	{43, "double-tree-8", Broadcast, func(root int) Algorithm { return BroadcastDoubleTree(root, 8) }},
	{50, "binomial", Reduce, ReduceTo},
	{51, "chain-8", Reduce, func(root int) Algorithm { return ReduceChain(root, 8) }},
	{52, "chain-32", Reduce, func(root int) Algorithm { return ReduceChain(root, 32) }},
	{53, "double-tree-8", Reduce, func(root int) Algorithm { return ReduceDoubleTree(root, 8) }},
	{60, "direct", Gather, GatherTo},
	{70, "direct", Scatter, ScatterFrom},
	{80, "direct", AllToAll, unrooted(Exchange)},
}

// unrooted adapts an algorithm that has no root.
func unrooted(a Algorithm) func(root int) Algorithm { return func(int) Algorithm { return a } }

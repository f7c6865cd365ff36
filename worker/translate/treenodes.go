package translate

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// treeNodes reads the nodes of a TreeEnsembleClassifier or TreeEnsembleRegressor.
func (g *graph) treeNodes(n *onnx.Node) (nodes []treeNode, roots []int, err error) {
	ids, trees, features := integers(n, "nodes_nodeids"), integers(n, "nodes_treeids"), integers(n, "nodes_featureids")
	yes, no, missing := integers(n, "nodes_truenodeids"), integers(n, "nodes_falsenodeids"), integers(n, "nodes_missing_value_tracks_true")
	modes, _ := n.Attribute("nodes_modes").([]string)
	values, err := g.attribute(n, "nodes_values")
	if err != nil {
		return nil, nil, err
	}
	count := len(ids)
	for _, other := range []int{len(trees), len(features), len(yes), len(no), len(modes), len(values)} {
		if other != count || count == 0 {
			return nil, nil, fmt.Errorf("%d nodes, but an attribute has %d entries: all nodes_… attributes must have the same length", count, other)
		}
	}
	type place struct{ tree, node int }
	at := make(map[place]int, count)
	for i := range ids {
		p := place{trees[i], ids[i]}
		if _, twice := at[p]; twice {
			return nil, nil, fmt.Errorf("tree %d has node %d twice", p.tree, p.node)
		}
		at[p] = i
	}
	nodes = make([]treeNode, count)
	led := make([]bool, count) // the node is a child of another node
	for i := range nodes {
		b := &nodes[i]
		k := slices.Index(comparisonNames, modes[i])
		if k < 0 {
			return nil, nil, fmt.Errorf("unknown node mode %s: want one of %v", modes[i], comparisonNames)
		}
		*b = treeNode{compare: comparison(k), feature: features[i], value: values[i], missing: i < len(missing) && missing[i] != 0}
		if b.compare == isLeaf {
			continue
		}
		for _, next := range []struct {
			id int
			to *int
		}{{yes[i], &b.yes}, {no[i], &b.no}} {
			k, ok := at[place{trees[i], next.id}]
			if !ok {
				return nil, nil, fmt.Errorf("node %d of tree %d refers to node %d, which does not exist", ids[i], trees[i], next.id)
			}
			*next.to, led[k] = k, true
		}
	}
	found := make(map[int]bool)
	for i, tree := range trees {
		if !led[i] && !found[tree] {
			roots, found[tree] = append(roots, i), true
		}
	}
	kind := "class"
	if n.Op == "ai.onnx.ml.TreeEnsembleRegressor" {
		kind = "target"
	}
	to, voters, of := integers(n, kind+"_ids"), integers(n, kind+"_nodeids"), integers(n, kind+"_treeids")
	weights, err := g.attribute(n, kind+"_weights")
	if err != nil {
		return nil, nil, err
	}
	if len(to) != len(voters) || len(to) != len(of) || len(to) != len(weights) {
		return nil, nil, fmt.Errorf("the %s_… attributes differ in length", kind)
	}
	for i := range to {
		k, ok := at[place{of[i], voters[i]}]
		if !ok {
			return nil, nil, fmt.Errorf("node %d of tree %d has a weight but does not exist", voters[i], of[i])
		}
		if b := &nodes[k]; b.compare == isLeaf { // some converters also write weights for inner nodes
			b.votes = append(b.votes, vote[float64]{to: target(to[i]), weight: weights[i]})
		}
	}
	return nodes, roots, nil
}

// comparisonNames maps node modes to their ONNX names.
var comparisonNames = []string{"BRANCH_LEQ", "BRANCH_LT", "BRANCH_GTE", "BRANCH_GT", "BRANCH_EQ", "BRANCH_NEQ", "BRANCH_MEMBER", "LEAF"}

// ensembleNodes reads the nodes of a TreeEnsemble, which numbers its leaves separately from its inner nodes.
func (g *graph) ensembleNodes(n *onnx.Node) (nodes []treeNode, roots []int, err error) {
	features, missing := integers(n, "nodes_featureids"), integers(n, "nodes_missing_value_tracks_true")
	yes, no := integers(n, "nodes_truenodeids"), integers(n, "nodes_falsenodeids")
	yesLeaf, noLeaf := integers(n, "nodes_trueleafs"), integers(n, "nodes_falseleafs")
	targets := integers(n, "leaf_targetids")
	var lists [4][]float64
	for i, name := range []string{"nodes_splits", "nodes_modes", "leaf_weights", "membership_values"} {
		if lists[i], err = g.attribute(n, name); err != nil {
			return nil, nil, err
		}
	}
	values, modes, weights, members := lists[0], lists[1], lists[2], lists[3]
	count := len(features)
	for _, other := range []int{len(yes), len(no), len(yesLeaf), len(noLeaf), len(modes), len(values)} {
		if other != count || count == 0 {
			return nil, nil, fmt.Errorf("%d nodes, but an attribute has %d entries: all nodes_… attributes must have the same length", count, other)
		}
	}
	if len(targets) != len(weights) {
		return nil, nil, fmt.Errorf("%d leaves with %d weights", len(targets), len(weights))
	}
	nodes = make([]treeNode, count+len(targets))
	for i := range count {
		b := &nodes[i]
		if !(modes[i] >= 0 && modes[i] < float64(isLeaf)) {
			return nil, nil, fmt.Errorf("unknown node mode %v: want 0 to %d", modes[i], isLeaf-1)
		}
		*b = treeNode{compare: comparison(modes[i]), feature: features[i], value: values[i], missing: i < len(missing) && missing[i] != 0, yes: yes[i], no: no[i]}
		if yesLeaf[i] != 0 {
			b.yes += count
		}
		if noLeaf[i] != 0 {
			b.no += count
		}
		if b.compare == branchMember { // a NaN ends each list
			end := slices.IndexFunc(members, func(v float64) bool { return v != v })
			if end < 0 {
				end = len(members)
			}
			b.members = members[:end]
			members = members[min(end+1, len(members)):]
			if len(b.members) == 0 {
				return nil, nil, fmt.Errorf("node %d has an empty membership set", i)
			}
		}
	}
	for i, to := range targets {
		nodes[count+i] = treeNode{compare: isLeaf, votes: []vote[float64]{{to: target(to), weight: weights[i]}}}
	}
	return nodes, integers(n, "tree_roots"), nil
}

// target converts the index of a regression target or class to int32. It clamps k so that an out-of-range index
// stays out of range.
func target(k int) int32 { return int32(min(max(k, -1), math.MaxInt32)) }

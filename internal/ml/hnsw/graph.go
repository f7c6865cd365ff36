// Package hnsw implements approximate nearest-neighbor search with a hierarchical navigable small world graph
// (Malkov and Yashunin, 2018). Rows are inserted in batches, as in ParlayANN (Manohar et al., 2024), so the graph
// does not depend on how the work is divided.
//
// The distinct rows are shuffled and inserted in that order. A row's position in this order is called its place.
// The bottom layer contains all nodes, and each higher layer contains the first 1/Links of the layer below:
//
//	layer 2   0
//	layer 1   0 1 2
//	layer 0   0 1 2 3 4 5 6 7 8   9 10
//	          nodes               copies
//
// A row that duplicates an earlier row is called a copy, and is chained to that row instead of becoming a node. As
// nodes, copies would fill each other's adjacency lists and trap searches.
package hnsw

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// Limits on the number of links per node.
const (
	FewestLinks = 2
	MostLinks   = 256
)

// A Graph is an HNSW graph. Any number of searchers may read it concurrently, but not during Builder.Commit.
type Graph struct {
	vectors Vectors
	words   []int32 // serialized form, which backs the fields below
	place   []int32 // each row's position in the insertion order
	next    []int32 // the next duplicate of each row; 0 for none
	layers  []layer
	entry   int32 // the entry point of searches, which is the first row inserted
}

// layer holds one adjacency list per node: the link count, followed by space for the linked rows.
type layer struct {
	nodes int
	room  int     // capacity of each adjacency list
	lists []int32 // by row in the lowest layer, by place in the others
}

// New returns a graph for v, which must have at least one row, with nothing inserted yet. A node has up to links
// links per layer, and twice as many in the bottom layer. The graph retains v.Numbers.
func New(v Vectors, links int, seed uint64) *Graph {
	rows := v.Rows()
	next, nodes, copies := distinct(&v)
	slices.SortFunc(nodes, func(a, b int32) int { return cmp.Compare(mix(seed, a), mix(seed, b)) })
	g := &Graph{vectors: v, words: make([]int32, size(rows, len(nodes), links)), entry: nodes[0]}
	copy(g.words, []int32{magicAt: magic, formatAt: format, rowsAt: int32(rows), nodesAt: int32(len(nodes)), linksAt: int32(links)})
	g.divide()
	copy(g.next, next)
	for place, row := range append(nodes, copies...) {
		g.place[row] = int32(place)
	}
	return g
}

// distinct separates the rows of v into first occurrences (nodes) and exact duplicates (copies). next links each
// row to its next duplicate, and is 0 at the end of a chain.
func distinct(v *Vectors) (next, nodes, copies []int32) {
	next = make([]int32, v.Rows())
	seed, last := maphash.MakeSeed(), make(map[uint64]int32, len(next))
	for row := range int32(len(next)) {
		x := v.Row(int(row))
		for hash := maphash.Bytes(seed, kernels.Of(x).Bytes); ; hash++ {
			before, taken := last[hash]
			if !taken {
				nodes = append(nodes, row)
			} else if slices.Equal(kernels.Of(x).Bytes, kernels.Of(v.Row(int(before))).Bytes) {
				copies, next[before] = append(copies, row), row
			} else {
				continue
			}
			last[hash] = row
			break
		}
	}
	return next, nodes, copies
}

// mix hashes a row number with SplitMix64, to shuffle the insertion order. Each row gets a distinct value.
func mix(seed uint64, row int32) uint64 {
	z := seed + uint64(row+1)*0x9E3779B97F4A7C15
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

// Vectors returns the indexed vectors.
func (g *Graph) Vectors() *Vectors { return &g.vectors }

// Nodes returns the number of distinct rows.
func (g *Graph) Nodes() int { return int(g.words[nodesAt]) }

// Inserted returns the number of nodes inserted so far.
func (g *Graph) Inserted() int { return int(g.words[insertedAt]) }

// list returns a row's adjacency list in a layer, including its unused capacity.
func (g *Graph) list(level int, row int32) []int32 {
	if level > 0 {
		row = g.place[row]
	}
	l := &g.layers[level]
	return l.lists[int(row)*(1+l.room):][:1+l.room]
}

// linked returns the rows in an adjacency list.
func linked(list []int32) []int32 { return list[1 : 1+list[0]] }

// order returns the rows of the nodes in insertion order.
func (g *Graph) order() []int32 {
	rows := make([]int32, len(g.place))
	for row, place := range g.place {
		rows[place] = int32(row)
	}
	return rows[:g.Nodes()]
}

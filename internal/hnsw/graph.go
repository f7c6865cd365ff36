// Package hnsw finds the nearest of many vectors by a hierarchical navigable small world (Malkov and
// Yashunin, 2018). Rows are inserted in batches, as ParlayANN does (Manohar and others, 2024).
// The graph is therefore the same however the work is divided.
//
// The distinct rows are shuffled, and are inserted in that order. A row's position there is its place.
// The lowest layer links all places, and each further layer the first Links-th of those below it:
//
//	layer 2   0
//	layer 1   0 1 2
//	layer 0   0 1 2 3 4 5 6 7 8   9 10
//	          nodes               copies
//
// A row that equals an earlier one is a copy, and hangs in a chain behind it. As nodes, copies would
// fill each other's lists, and trap searches.
package hnsw

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// The bounds of a graph's links.
const (
	FewestLinks = 2
	MostLinks   = 256
)

// Graph links vectors. Any number of searchers may read it while no builder commits.
type Graph struct {
	vectors Vectors
	words   []int32 // all that follows, as it is stored
	place   []int32 // of each row
	next    []int32 // the next copy of each row; 0 for none
	layers  []layer
	entry   int32 // the row in place 0
}

// layer has a list for each node: the number of its links, and room for the rows that they lead to.
type layer struct {
	nodes int
	room  int     // of a list
	lists []int32 // by row in the lowest layer, by place in the others
}

// New makes a graph of at least one row, into which nothing is inserted yet. A node has up to so many
// links in each layer, and twice as many in the lowest. The graph keeps v's numbers.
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

// distinct tells the first rows of their kind from their copies, and chains these.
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

// mix is SplitMix64, which gives no two rows the same number.
func mix(seed uint64, row int32) uint64 {
	z := seed + uint64(row+1)*0x9E3779B97F4A7C15
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

// Vectors are those that the graph links.
func (g *Graph) Vectors() *Vectors { return &g.vectors }

// Nodes is the number of distinct rows.
func (g *Graph) Nodes() int { return int(g.words[nodesAt]) }

// Inserted is how many of the nodes are linked.
func (g *Graph) Inserted() int { return int(g.words[insertedAt]) }

// list is a row's in a layer, with all its room.
func (g *Graph) list(level int, row int32) []int32 {
	if level > 0 {
		row = g.place[row]
	}
	l := &g.layers[level]
	return l.lists[int(row)*(1+l.room):][:1+l.room]
}

// linked are the rows in a list.
func linked(list []int32) []int32 { return list[1 : 1+list[0]] }

// order is the row in each place that a node has.
func (g *Graph) order() []int32 {
	rows := make([]int32, len(g.place))
	for row, place := range g.place {
		rows[place] = int32(row)
	}
	return rows[:g.Nodes()]
}

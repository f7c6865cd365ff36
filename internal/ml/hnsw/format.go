package hnsw

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
)

// The word offsets of the fields in a serialized graph's header. A graph is serialized in its in-memory layout, as
// little-endian 32-bit words. The header is followed by each row's position in the insertion order, each row's next
// duplicate, and the adjacency lists of all layers, bottom layer first.
const (
	magicAt = iota
	formatAt
	rowsAt
	nodesAt
	linksAt
	insertedAt
	header
)

const (
	magic  = 'H' | 'N'<<8 | 'S'<<16 | 'W'<<24
	format = 1
)

// size returns the length of a serialized graph in 32-bit words.
func size(rows, nodes, links int) int64 {
	words := header + int64(rows)*int64(2+1+2*links)
	for n := nodes / links; n > 0; n /= links {
		words += int64(n) * int64(1+links)
	}
	return words
}

// Size returns the maximum size in bytes of a graph with the given rows and links.
func Size(rows, links int) int64 { return 4 * size(rows, rows, links) }

// divide points g.place, g.next and g.layers at their sections of the serialized graph in g.words. The sizes in the
// graph's header must be consistent with len(g.words).
func (g *Graph) divide() {
	rest, rows, links := g.words[header:], int(g.words[rowsAt]), int(g.words[linksAt])
	take := func(n int) (part []int32) {
		part, rest = rest[:n:n], rest[n:]
		return part
	}
	g.place, g.next = take(rows), take(rows)
	g.layers = []layer{{g.Nodes(), 2 * links, take(rows * (1 + 2*links))}}
	for n := g.Nodes() / links; n > 0; n /= links {
		g.layers = append(g.layers, layer{n, links, take(n * (1 + links))})
	}
}

// Bytes returns the serialized graph, without its vectors. It aliases the graph's memory, which Builder.Commit
// modifies.
func (g *Graph) Bytes() []byte { return kernels.Of(g.words).Bytes }

// Read validates and loads the result of Bytes for the vectors v. The graph retains v.Numbers but not data.
func Read(data []byte, v Vectors) (*Graph, error) {
	g := &Graph{vectors: v, words: make([]int32, len(data)/4)}
	copy(g.Bytes(), data)
	if len(g.words) < header || g.words[magicAt] != magic {
		return nil, errors.New("not a graph of neighbours: build it again")
	}
	if is := g.words[formatAt]; is != format {
		return nil, fmt.Errorf("the graph of neighbours has format %d, and this gorun reads format %d: use a newer gorun", is, format)
	}
	if err := g.check(len(data)); err != nil {
		return nil, fmt.Errorf("the graph of neighbours is damaged (%w): build it again", err)
	}
	return g, nil
}

// check validates a deserialized graph whose size is bytes, so that no search or insertion can go out of bounds,
// loop forever, or return a row twice.
func (g *Graph) check(bytes int) error {
	rows, nodes, links := int(g.words[rowsAt]), g.Nodes(), int(g.words[linksAt])
	switch {
	case rows != g.vectors.Rows():
		return fmt.Errorf("it has %d rows for %d vectors", rows, g.vectors.Rows())
	case nodes < 1 || nodes > rows || g.Inserted() < 0 || g.Inserted() > nodes:
		return fmt.Errorf("%d of %d nodes are inserted, for %d rows", g.Inserted(), nodes, rows)
	case links < FewestLinks || links > MostLinks:
		return fmt.Errorf("a node has %d links", links)
	case int64(bytes) != 4*size(rows, nodes, links):
		return fmt.Errorf("it has %d bytes, want %d", bytes, 4*size(rows, nodes, links))
	}
	g.divide()
	if err := g.checkRows(); err != nil {
		return err
	}
	for level, l := range g.layers {
		for lists := l.lists; len(lists) > 0; lists = lists[1+l.room:] {
			if lists[0] < 0 || int(lists[0]) > l.room {
				return fmt.Errorf("a list of layer %d has %d links", level, lists[0])
			}
			for _, row := range linked(lists) {
				if row < 0 || int(row) >= rows || int(g.place[row]) >= min(l.nodes, g.Inserted()) {
					return fmt.Errorf("layer %d has a link to row %d, which is not in it", level, row)
				}
			}
		}
	}
	return nil
}

// checkRows verifies that each row has a unique position in the insertion order, and that each duplicate row is in
// exactly one chain of duplicates. It also sets the graph's entry point.
func (g *Graph) checkRows() error {
	rows := len(g.place)
	taken, chained := make([]bool, rows), make([]bool, rows)
	for row, place := range g.place {
		if place < 0 || int(place) >= rows || taken[place] || chained[row] != (int(place) >= g.Nodes()) {
			return fmt.Errorf("row %d can't have place %d", row, place)
		}
		taken[place] = true
		if place == 0 {
			g.entry = int32(row)
		}
		if next := int(g.next[row]); next != 0 {
			if next <= row || next >= rows || chained[next] {
				return fmt.Errorf("row %d can't have row %d as its copy", row, next)
			}
			chained[next] = true
		}
	}
	return nil
}

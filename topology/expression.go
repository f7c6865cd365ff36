package topology

import (
	"fmt"
	"strconv"
)

// An expression is the content of a chunk while Verify executes plans symbolically: a tree that shows which ranks'
// contributions were reduced in which order. It is stored as a node index in an expressions forest. Equal indices
// mean equal trees, up to the order of each reduction's two operands. That implies bitwise identical results,
// because floating-point addition is commutative, though not associative.
type expression int32

// nothing is the symbolic content of a chunk that has not been written yet.
const nothing expression = -1

// expressions stores the reduction trees that Verify builds, as a hash-consed forest. All reductions of the same
// two operands share one node, so trees can be compared by index. Node r, for r < ranks, is the contribution of
// rank r.
type expressions struct {
	nodes  []fold
	ranks  int
	table  []expression // open-addressing hash table; its size is a power of two, and free slots hold nothing
	folded int
}

type fold struct {
	a, b   expression
	leaves int32 // number of contributions, capped at many
}

const many = 1 << 30

func newExpressions(ranks int) *expressions {
	e := &expressions{nodes: make([]fold, ranks, 4*ranks), ranks: ranks}
	for i := range e.nodes {
		e.nodes[i] = fold{nothing, nothing, 1}
	}
	e.grow(1024)
	return e
}

// fold returns the node for the reduction of a and b.
func (e *expressions) fold(a, b expression) expression {
	if a > b {
		a, b = b, a
	}
	slot := e.slot(a, b)
	if n := e.table[slot]; n != nothing {
		return n
	}
	n := expression(len(e.nodes))
	e.nodes = append(e.nodes, fold{a, b, min(many, e.nodes[a].leaves+e.nodes[b].leaves)})
	e.table[slot] = n
	e.folded++
	if 2*e.folded > len(e.table) {
		e.grow(4 * len(e.table))
	}
	return n
}

func (e *expressions) slot(a, b expression) int {
	hash := (uint64(a)<<32 | uint64(b)) * 0x9e3779b97f4a7c15
	mask := len(e.table) - 1
	slot := int(hash>>32) & mask
	for n := e.table[slot]; n != nothing && (e.nodes[n].a != a || e.nodes[n].b != b); n = e.table[slot] {
		slot = (slot + 1) & mask
	}
	return slot
}

func (e *expressions) grow(size int) {
	e.table = make([]expression, size)
	for i := range e.table {
		e.table[i] = nothing
	}
	for i := e.ranks; i < len(e.nodes); i++ {
		e.table[e.slot(e.nodes[i].a, e.nodes[i].b)] = expression(i)
	}
}

// complete returns an error unless reduction tree n contains every rank's contribution exactly once. seen is
// scratch space with one entry per rank.
func (e *expressions) complete(n expression, seen []bool) error {
	if n == nothing {
		return fmt.Errorf("holds nothing")
	}
	clear(seen)
	for stack := []expression{n}; len(stack) > 0; {
		top := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if int(top) >= e.ranks {
			stack = append(stack, e.nodes[top].a, e.nodes[top].b)
			continue
		}
		if seen[top] { // a duplicate shows up within ranks+1 leaves
			return fmt.Errorf("holds the contribution of rank %d more than once%s", top, e.text(n))
		}
		seen[top] = true
	}
	for rank, has := range seen {
		if !has {
			return fmt.Errorf("lacks the contribution of rank %d%s", rank, e.text(n))
		}
	}
	return nil
}

// text formats reduction tree n for an error message, as in ": ((0+1)+2)". It returns "" if the tree is empty or
// too large to be useful.
func (e *expressions) text(n expression) string {
	if n == nothing || e.nodes[n].leaves > 16 {
		return ""
	}
	return ": " + e.tree(n)
}

func (e *expressions) tree(n expression) string {
	switch {
	case n == nothing:
		return "nothing"
	case int(n) < e.ranks:
		return strconv.Itoa(int(n))
	}
	return "(" + e.tree(e.nodes[n].a) + "+" + e.tree(e.nodes[n].b) + ")"
}

package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// forest is an ensemble of decision trees, stored in flat arrays. Every split tests feature <= threshold, and other
// comparisons are rewritten in terms of that test. A missing value (NaN) fails the test.
//
// If a missing value must take the true branch, the test is negated: "x < 3 or missing" is "not (−x <= −3)". For
// this purpose, each feature in a row is followed by its negation.
type forest[T real] struct {
	tests    []thresholdTest[T]
	roots    []int32 // indices into tests, or ^leaf
	begin    []int32 // index of each leaf's first vote, followed by the total count
	votes    []vote[T]
	features int  // minimum number of features in a row
	negated  bool // some test is negated, so feature i is at index 2·i and its negation at 2·i + 1
	join     aggregation
}

// aggregation selects how a tree ensemble combines the leaf weights of its trees, as in ONNX's aggregate_function.
type aggregation uint8

const (
	averaged aggregation = iota
	summed
	smallest
	largest
)

type real interface{ float32 | float64 }

type thresholdTest[T real] struct {
	most    T
	feature int32
	yes, no int32 // indices into tests, or ^leaf
}

// A vote is the weight that a decision tree's leaf adds to the sum of one regression target or class.
type vote[T real] struct {
	to     int32
	weight T
}

// comparison is the mode of a decision tree node (its branch condition, or leaf), numbered as in ONNX.
type comparison uint8

const (
	branchLEQ comparison = iota
	branchLT
	branchGTE
	branchGT
	branchEQ
	branchNEQ
	branchMember
	isLeaf
)

// treeNode is a tree node as the ONNX model describes it.
type treeNode struct {
	compare comparison
	feature int
	value   float64
	members []float64 // for branchMember
	missing bool      // a missing value takes the true branch
	yes, no int       // indices of the child nodes
	votes   []vote[float64]
}

// newForest builds a forest from nodes and the indices of the roots.
func newForest[T real](nodes []treeNode, roots []int, targets int, join aggregation) (*forest[T], error) {
	if err := checkAcyclic(nodes); err != nil {
		return nil, err
	}
	f := &forest[T]{join: join}
	at := make([]int32, len(nodes)) // index of each node's first test, or ^leaf
	questions := 0
	for i, b := range nodes {
		if b.compare == isLeaf {
			at[i] = ^int32(len(f.begin))
			f.begin = append(f.begin, int32(len(f.votes)))
			for _, v := range b.votes {
				if v.to < 0 || int(v.to) >= targets {
					return nil, fmt.Errorf("a leaf has a weight for target %d, but there are %d targets", v.to, targets)
				}
				f.votes = append(f.votes, vote[T]{to: v.to, weight: T(v.weight) + 0})
			}
			continue
		}
		at[i] = int32(questions)
		switch b.compare {
		case branchEQ, branchNEQ:
			questions += 2
		case branchMember:
			questions += 2 * len(b.members)
		default:
			questions++
		}
		if b.feature < 0 || b.feature > math.MaxInt32/4 {
			return nil, fmt.Errorf("a split uses the invalid feature %d", b.feature)
		}
		f.features = max(f.features, b.feature+1)
	}
	if questions+len(f.votes) > math.MaxInt32/2 {
		return nil, errors.New("more than 2³⁰ nodes are not supported")
	}
	f.begin = append(f.begin, int32(len(f.votes)))
	for _, r := range roots {
		if r < 0 || r >= len(nodes) {
			return nil, fmt.Errorf("a tree begins at node %d, which does not exist", r)
		}
		f.roots = append(f.roots, at[r])
	}
	f.tests = make([]thresholdTest[T], 0, questions)
	for _, b := range nodes {
		if b.compare != isLeaf {
			f.addTests(b, at[b.yes], at[b.no])
		}
	}
	for i := range f.tests {
		switch s := &f.tests[i]; {
		case s.feature < 0:
			s.feature = 2*^s.feature + 1
		case f.negated:
			s.feature *= 2
		}
	}
	return f, nil
}

// checkAcyclic returns an error unless every path through the nodes ends at a leaf.
func checkAcyclic(nodes []treeNode) error {
	parents := make([]int32, len(nodes))
	for i, b := range nodes {
		if b.compare == isLeaf {
			continue
		}
		for _, next := range []int{b.yes, b.no} {
			if next < 0 || next >= len(nodes) {
				return fmt.Errorf("node %d refers to node %d, which does not exist", i, next)
			}
			parents[next]++
		}
	}
	var open []int // nodes whose parents have all been visited
	for i, n := range parents {
		if n == 0 {
			open = append(open, i)
		}
	}
	seen := 0
	for ; len(open) > 0; seen++ {
		b := nodes[open[len(open)-1]]
		open = open[:len(open)-1]
		if b.compare == isLeaf {
			continue
		}
		for _, next := range []int{b.yes, b.no} {
			parents[next]--
			if parents[next] == 0 {
				open = append(open, next)
			}
		}
	}
	if seen < len(nodes) {
		return errors.New("the nodes of a tree form a cycle")
	}
	return nil
}

// addTests appends the threshold tests that implement the split node b. The arguments yes and no are the tests or
// leaves that follow if the split's condition is true or false.
func (f *forest[T]) addTests(b treeNode, yes, no int32) {
	v := T(b.value)
	switch b.compare {
	case branchLEQ:
		f.atMost(b, v, yes, no)
	case branchLT:
		if b.missing {
			f.addNegated(b, -v, no, yes)
		} else {
			f.plain(b, below(v), yes, no)
		}
	case branchGTE:
		if b.missing {
			f.plain(b, below(v), no, yes)
		} else {
			f.addNegated(b, -v, yes, no)
		}
	case branchGT:
		if b.missing {
			f.plain(b, v, no, yes)
		} else {
			f.addNegated(b, below(-v), yes, no)
		}
	case branchEQ:
		f.equal(b, v, yes, no)
	case branchNEQ: // true for a missing value
		b.missing = false
		f.equal(b, v, no, yes)
	case branchMember:
		for i, v := range b.members {
			next := int32(len(f.tests) + 2)
			if i == len(b.members)-1 {
				next = no
			}
			f.equal(b, T(v), yes, next)
			b.missing = false // the first test has handled missing values
		}
	}
}

func (f *forest[T]) atMost(b treeNode, v T, yes, no int32) {
	if b.missing {
		f.addNegated(b, below(-v), no, yes)
	} else {
		f.plain(b, v, yes, no)
	}
}

// equal implements the split x == v by appending two threshold tests: x <= v, and not x < v.
func (f *forest[T]) equal(b treeNode, v T, yes, no int32) {
	f.atMost(b, v, int32(len(f.tests)+1), no)
	f.plain(b, below(v), no, yes)
}

func (f *forest[T]) plain(b treeNode, most T, yes, no int32) {
	f.tests = append(f.tests, thresholdTest[T]{most: most, feature: int32(b.feature), yes: yes, no: no})
}

// addNegated appends the threshold test −x <= most, where x is the feature that node b splits on.
func (f *forest[T]) addNegated(b treeNode, most T, yes, no int32) {
	f.tests = append(f.tests, thresholdTest[T]{most: most, feature: ^int32(b.feature), yes: yes, no: no})
	f.negated = true
}

// below returns the largest floating-point number that is less than v. For -∞ it returns NaN, which fails every
// threshold test.
func below[T real](v T) T {
	if math.IsInf(float64(v), -1) {
		return T(math.NaN())
	}
	if x, ok := any(v).(float32); ok {
		return T(math.Nextafter32(x, float32(math.Inf(-1))))
	}
	return T(math.Nextafter(float64(v), math.Inf(-1)))
}

// leaf walks a tree from the test with index i, and returns the index of the leaf that the input row reaches.
func (f *forest[T]) leaf(i int32, row []T) int32 {
	for i >= 0 {
		s := &f.tests[i]
		i = s.no
		if row[s.feature] <= s.most {
			i = s.yes
		}
	}
	return ^i
}

// rowBlock is the number of input rows that are run through one tree while that tree is in the CPU cache.
const rowBlock = 64

// run evaluates all trees on each input row, and aggregates the leaf weights per target. A target that no reached
// leaf has a weight for gets −0.
func (f *forest[T]) run(c *op.Call, features, targets int) {
	x, sums := numbers[T](c.In[0].Data), numbers[T](c.Out.Data)
	for i := range sums {
		sums[i] = T(math.Copysign(0, -1))
	}
	for len(sums) > 0 {
		rows, width := min(rowBlock, len(sums)/targets), features
		block := x[:rows*features]
		if f.negated {
			width = 2 * features
			block = both(scratch[T](c.Work, rows*width), block)
		}
		for _, root := range f.roots {
			for r := range rows {
				leaf := f.leaf(root, block[r*width:][:width])
				votes, to := f.votes[f.begin[leaf]:f.begin[leaf+1]], sums[r*targets:][:targets]
				if f.join == smallest || f.join == largest {
					f.choose(to, votes)
					continue
				}
				for _, v := range votes {
					to[v.to] += v.weight
				}
			}
		}
		if f.join == averaged {
			for i := range sums[:rows*targets] {
				sums[i] /= T(len(f.roots))
			}
		}
		x, sums = x[rows*features:], sums[rows*targets:]
	}
}

func (f *forest[T]) choose(to []T, votes []vote[T]) {
	for _, v := range votes {
		if t := &to[v.to]; unvoted(*t) || f.join == smallest && v.weight < *t || f.join == largest && v.weight > *t {
			*t = v.weight
		}
	}
}

// unvoted reports whether x is −0, which marks a target or class to which no tree has added a leaf weight. A sum of
// weights is never −0.
func unvoted[T real](x T) bool { return x == 0 && math.Signbit(float64(x)) }

// both fills the destination (to) with x[0], -x[0], x[1], -x[1] and so on, and returns it.
func both[T real](to, x []T) []T {
	for i, v := range x {
		to[2*i], to[2*i+1] = v, -v
	}
	return to
}

// scratch returns n uninitialized elements from the workspace.
func scratch[T real](w *op.Workspace, n int) []T {
	if _, double := any(T(0)).(float64); double {
		return any(w.Doubles(n)).([]T)
	}
	return any(w.Floats(n)).([]T)
}

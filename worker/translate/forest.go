package translate

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// forest is an ensemble of decision trees in flat arrays. Its only question is whether a feature is at
// most a threshold, of which the other comparisons are made. A missing value, a NaN, answers no.
//
// Where that has to be yes, the question is turned: x is less than 3 or missing unless −x is at most −3.
// For this each feature is followed by its negative.
type forest[T real] struct {
	questions []question[T]
	roots     []int32 // questions, or ^leaf
	begin     []int32 // where the votes of a leaf begin; one more than there are leaves
	votes     []vote[T]
	features  int  // so many a row has to have
	turned    bool // there is a turned question, so that feature i is at 2·i and its negative behind it
	join      joining
}

// joining says what becomes of the votes of several trees.
type joining uint8

const (
	averaged joining = iota
	summed
	smallest
	largest
)

type real interface{ float32 | float64 }

type question[T real] struct {
	most    T
	feature int32
	yes, no int32 // further questions, or ^leaf
}

// vote is what a leaf adds to a target or class.
type vote[T real] struct {
	to     int32
	weight T
}

// comparison is the question of a node, as ONNX numbers them.
type comparison uint8

const (
	atMostIt comparison = iota
	lessThanIt
	atLeastIt
	moreThanIt
	equalToIt
	differentFromIt
	memberOfIt
	isLeaf
)

// treeNode is a node as a model describes it.
type treeNode struct {
	compare comparison
	feature int
	value   float64
	members []float64 // for memberOfIt
	missing bool      // a missing value answers yes
	yes, no int       // places of further nodes
	votes   []vote[float64]
}

// grow makes a forest of nodes, of which some are the roots.
func grow[T real](nodes []treeNode, roots []int, targets int, join joining) (*forest[T], error) {
	if err := end(nodes); err != nil {
		return nil, err
	}
	f := &forest[T]{join: join}
	at := make([]int32, len(nodes)) // where each begins
	questions := 0
	for i, b := range nodes {
		if b.compare == isLeaf {
			at[i] = ^int32(len(f.begin))
			f.begin = append(f.begin, int32(len(f.votes)))
			for _, v := range b.votes {
				if v.to < 0 || int(v.to) >= targets {
					return nil, fmt.Errorf("a leaf votes for number %d of %d", v.to, targets)
				}
				f.votes = append(f.votes, vote[T]{to: v.to, weight: T(v.weight) + 0})
			}
			continue
		}
		at[i] = int32(questions)
		switch b.compare {
		case equalToIt, differentFromIt:
			questions += 2
		case memberOfIt:
			questions += 2 * len(b.members)
		default:
			questions++
		}
		if b.feature < 0 || b.feature > math.MaxInt32/4 {
			return nil, fmt.Errorf("a split by feature %d", b.feature)
		}
		f.features = max(f.features, b.feature+1)
	}
	if questions+len(f.votes) > math.MaxInt32/2 {
		return nil, errors.New("more nodes than 2³⁰ are not supported")
	}
	f.begin = append(f.begin, int32(len(f.votes)))
	for _, r := range roots {
		if r < 0 || r >= len(nodes) {
			return nil, fmt.Errorf("a tree begins at node %d, which is not there", r)
		}
		f.roots = append(f.roots, at[r])
	}
	f.questions = make([]question[T], 0, questions)
	for _, b := range nodes {
		if b.compare != isLeaf {
			f.ask(b, at[b.yes], at[b.no])
		}
	}
	for i := range f.questions {
		switch s := &f.questions[i]; {
		case s.feature < 0:
			s.feature = 2*^s.feature + 1
		case f.turned:
			s.feature *= 2
		}
	}
	return f, nil
}

// end reports whether every way through the nodes ends at a leaf.
func end(nodes []treeNode) error {
	parents := make([]int32, len(nodes))
	for i, b := range nodes {
		if b.compare == isLeaf {
			continue
		}
		for _, next := range []int{b.yes, b.no} {
			if next < 0 || next >= len(nodes) {
				return fmt.Errorf("node %d leads to node %d, which is not there", i, next)
			}
			parents[next]++
		}
	}
	var open []int // all that lead there are seen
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
		return errors.New("the nodes of a tree lead back to each other")
	}
	return nil
}

// ask adds the questions that b is made of.
func (f *forest[T]) ask(b treeNode, yes, no int32) {
	v := T(b.value)
	switch b.compare {
	case atMostIt:
		f.atMost(b, v, yes, no)
	case lessThanIt:
		if b.missing {
			f.turn(b, -v, no, yes)
		} else {
			f.plain(b, below(v), yes, no)
		}
	case atLeastIt:
		if b.missing {
			f.plain(b, below(v), no, yes)
		} else {
			f.turn(b, -v, yes, no)
		}
	case moreThanIt:
		if b.missing {
			f.plain(b, v, no, yes)
		} else {
			f.turn(b, below(-v), yes, no)
		}
	case equalToIt:
		f.equal(b, v, yes, no)
	case differentFromIt: // which a missing value always is
		b.missing = false
		f.equal(b, v, no, yes)
	case memberOfIt:
		for i, v := range b.members {
			next := int32(len(f.questions) + 2)
			if i == len(b.members)-1 {
				next = no
			}
			f.equal(b, T(v), yes, next)
			b.missing = false // it has gone
		}
	}
}

func (f *forest[T]) atMost(b treeNode, v T, yes, no int32) {
	if b.missing {
		f.turn(b, below(-v), no, yes)
	} else {
		f.plain(b, v, yes, no)
	}
}

// equal is at most v and not less.
func (f *forest[T]) equal(b treeNode, v T, yes, no int32) {
	f.atMost(b, v, int32(len(f.questions)+1), no)
	f.plain(b, below(v), no, yes)
}

func (f *forest[T]) plain(b treeNode, most T, yes, no int32) {
	f.questions = append(f.questions, question[T]{most: most, feature: int32(b.feature), yes: yes, no: no})
}

// turn asks about the negative of a feature.
func (f *forest[T]) turn(b treeNode, most T, yes, no int32) {
	f.questions = append(f.questions, question[T]{most: most, feature: ^int32(b.feature), yes: yes, no: no})
	f.turned = true
}

// below is the next smaller number. Nothing is at most what is below all, a NaN.
func below[T real](v T) T {
	if math.IsInf(float64(v), -1) {
		return T(math.NaN())
	}
	if x, ok := any(v).(float32); ok {
		return T(math.Nextafter32(x, float32(math.Inf(-1))))
	}
	return T(math.Nextafter(float64(v), math.Inf(-1)))
}

// leaf is where a row ends.
func (f *forest[T]) leaf(i int32, row []T) int32 {
	for i >= 0 {
		s := &f.questions[i]
		i = s.no
		if row[s.feature] <= s.most {
			i = s.yes
		}
	}
	return ^i
}

// together is how many rows go through a tree before the next one takes its place in the cache.
const together = 64

// run joins the votes for each row. What nobody has voted for is −0.
func (f *forest[T]) run(c *op.Call, features, targets int) {
	x, sums := numbers[T](c.In[0].Data), numbers[T](c.Out.Data)
	for i := range sums {
		sums[i] = T(math.Copysign(0, -1))
	}
	for len(sums) > 0 {
		rows, width := min(together, len(sums)/targets), features
		block := x[:rows*features]
		if f.turned {
			width = 2 * features
			block = both(room[T](c.Work, rows*width), block)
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

// unvoted reports whether x is −0, which no sum with a vote is.
func unvoted[T real](x T) bool { return x == 0 && math.Signbit(float64(x)) }

// both has each number followed by its negative.
func both[T real](to, x []T) []T {
	for i, v := range x {
		to[2*i], to[2*i+1] = v, -v
	}
	return to
}

// room is n numbers that hold anything.
func room[T real](w *op.Workspace, n int) []T {
	if _, double := any(T(0)).(float64); double {
		return any(w.Doubles(n)).([]T)
	}
	return any(w.Floats(n)).([]T)
}

package hnsw

import (
	"errors"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// A Metric is a distance function.
type Metric string

// The distance metrics.
const (
	L2     Metric = "l2"     // Euclidean distance
	Cosine Metric = "cosine" // 1 − cosine similarity; 1 between a zero vector and any other
	Dot    Metric = "dot"    // −x·y
)

// Known reports whether m is one of the metrics.
func (m Metric) Known() bool { return m == L2 || m == Cosine || m == Dot }

// Longest is the maximum norm of a vector, so that no distance overflows.
const Longest = 1e18

// ErrVector is returned for a vector whose distances are undefined.
var ErrVector = errors.New("its numbers must be finite, and its length at most 1e18")

// Prepare readies a vector for indexing or searching. It returns ErrVector if x is not finite or its norm exceeds
// Longest, and normalizes x to unit length in place if the metric is Cosine.
func (m Metric) Prepare(x []float32) error {
	squares := float64(vec.SumSquares(x))
	if !(squares <= Longest*Longest) {
		return ErrVector
	}
	if m != Cosine {
		return nil
	}
	if squares < 1e-30 { // float32 has underflowed
		squares = 0
		for _, v := range x {
			squares += float64(v) * float64(v)
		}
	}
	if squares > 0 {
		scale := 1 / math.Sqrt(squares)
		for i, v := range x {
			x[i] = float32(float64(v) * scale)
		}
	}
	return nil
}

// distance converts the proxy that searches compare (see Vectors.gaps) to the metric's actual distance.
func (m Metric) distance(gap float32) float32 {
	switch m {
	case L2:
		return float32(math.Sqrt(float64(gap)))
	case Cosine:
		return max(1+gap, 0)
	}
	return gap
}

// Vectors holds the rows that a graph indexes. Each must have been passed to Metric.Prepare.
type Vectors struct {
	Metric  Metric
	Width   int       // dimension, at least 1
	Numbers []float32 // row-major
}

// Rows returns the number of vectors.
func (v *Vectors) Rows() int { return len(v.Numbers) / v.Width }

// Row returns one vector.
func (v *Vectors) Row(row int) []float32 { return v.Numbers[row*v.Width:][:v.Width] }

// gaps stores in dst a proxy for the distance between x and each of rows, called a gap: the squared distance for
// L2, and otherwise the negated dot product. It increases with the distance but is cheaper to compute.
func (v *Vectors) gaps(dst, x []float32, rows []int32) {
	if v.Metric == L2 {
		vec.SquaredDistances(dst, x, v.Numbers, rows)
		return
	}
	vec.Dots(dst, x, v.Numbers, rows)
	for i, dot := range dst {
		dst[i] = 0 - dot // never −0
	}
}

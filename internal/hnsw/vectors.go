package hnsw

import (
	"errors"
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Metric is how far vectors are apart.
type Metric string

// The metrics, with the distances that answers give.
const (
	L2     Metric = "l2"     // Euclid's
	Cosine Metric = "cosine" // 1 − the cosine; 1 between a vector of zeros and any other
	Dot    Metric = "dot"    // −x·y
)

// Known reports whether m is one of the metrics.
func (m Metric) Known() bool { return m == L2 || m == Cosine || m == Dot }

// Longest bounds the length of a vector, so that no distance overflows.
const Longest = 1e18

// ErrVector says that a vector has no distance to others.
var ErrVector = errors.New("its numbers must be finite, and its length at most 1e18")

// Prepare checks a vector, and scales it to a length of 1 if the metric is Cosine.
func (m Metric) Prepare(x []float32) error {
	squares := float64(vec.SumSquares(x))
	if !(squares <= Longest*Longest) {
		return ErrVector
	}
	if m != Cosine {
		return nil
	}
	if squares < 1e-30 { // single precision has lost some of them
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

// distance is what users are told of a gap.
func (m Metric) distance(gap float32) float32 {
	switch m {
	case L2:
		return float32(math.Sqrt(float64(gap)))
	case Cosine:
		return max(1+gap, 0)
	}
	return gap
}

// Vectors are the rows that a graph links. The metric has prepared each of them.
type Vectors struct {
	Metric  Metric
	Width   int       // numbers of a row, at least 1
	Numbers []float32 // row after row
}

// Rows is their number.
func (v *Vectors) Rows() int { return len(v.Numbers) / v.Width }

// Row is one of them.
func (v *Vectors) Row(row int) []float32 { return v.Numbers[row*v.Width:][:v.Width] }

// gaps sets dst to numbers that grow with the distances between x and some rows.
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

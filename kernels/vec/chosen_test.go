package vec

import (
	"math/rand/v2"
	"testing"
)

func TestChosenRows(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	eachLevel(t, func(t *testing.T, l *level) {
		for _, n := range append(r.Perm(100), maxPerCall/3) {
			x, rows, which := normals(r, n), normals(r, 5*n), make([]int32, 1+(n+3)%11)
			for i := range which {
				which[i] = r.Int32N(5)
			}
			dots, squares, alone := make([]float32, len(which)+1), make([]float32, len(which)+1), []float32{7}
			l.dots.on(dots[:len(which)], x, rows, which)
			l.squaredDistances.on(squares[:len(which)], x, rows, which)
			if dots[len(which)] != 0 || squares[len(which)] != 0 {
				t.Fatalf("%d rows of %d numbers: a result lies beyond the last", len(which), n)
			}
			for i, row := range which {
				var dot, square float64
				for k, v := range x {
					a, b := float64(v), float64(rows[int(row)*n+k])
					dot, square = dot+a*b, square+(a-b)*(a-b)
				}
				near(t, "dot product", n, dots[i], dot, 1e-6*float64(10+n))
				near(t, "squared distance", n, squares[i], square, 1e-5*float64(10+n))
				l.squaredDistances.on(alone, x, rows, which[i:])
				near(t, "squared distance by itself", n, alone[0], float64(squares[i]), 0)
			}
		}
	})
}

func TestRowsThatAreNotThere(t *testing.T) {
	for _, row := range []int32{-1, 2} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("row %d of 2 was read", row)
				}
			}()
			Dots(make([]float32, 1), make([]float32, 3), make([]float32, 8), []int32{row})
		}()
	}
}

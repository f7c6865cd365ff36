//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"testing"
)

// softmax is that of n numbers of x, step apart, and the logarithm of each.
func softmax(x []float32, n, step int) (shares, logs []float64) {
	var sum float64
	top := math.Inf(-1)
	for i := range n {
		top = max(top, float64(x[i*step]))
	}
	for i := range n {
		logs = append(logs, float64(x[i*step])-top)
		sum += math.Exp(logs[i])
	}
	for i := range n {
		logs[i] -= math.Log(sum)
		shares = append(shares, math.Exp(logs[i]))
	}
	return shares, logs
}

func TestSoftmax(t *testing.T) {
	b := start(t)
	for _, l := range []Lines{{7, 10, 1}, {3, 1, 1}, {2, 3000, 1}, {4, 33, 6}, {1, 100, 5}} {
		n := l.Outer * l.N * l.Inner
		x, g := b.normals(n), b.normals(n)
		x[0] = 200 // whose exponential there is none of
		for _, log := range []bool{false, true} {
			want, gradient := make([]float64, n), make([]float64, n)
			for line := range l.Outer * l.Inner {
				at := line/l.Inner*l.N*l.Inner + line%l.Inner
				shares, logs := softmax(x[at:], l.N, l.Inner)
				var all float64
				for i, y := range shares {
					if log {
						y = 1
					}
					all += y * float64(g[at+i*l.Inner])
				}
				for i, y := range shares {
					k := at + i*l.Inner
					want[k], gradient[k] = y, y*(float64(g[k])-all)
					if log {
						want[k], gradient[k] = logs[i], float64(g[k])-y*all
					}
				}
			}
			p := b.put(x)
			b.must(Softmax(b.stream, p, p, l, log))
			b.near(fmt.Sprint("softmax ", l, log), b.get(p, n), want, 2e-6)
			dst := b.put(g)
			b.must(SoftmaxGradient(b.stream, dst, p, dst, l, log))
			b.near(fmt.Sprint("softmax's gradient ", l, log), b.get(dst, n), gradient, 2e-5)
		}
	}
}

func TestCrossEntropy(t *testing.T) {
	b := start(t)
	for _, l := range []Logits{{5, 1, 10}, {3, 4, 1000}, {1, 1, 1}, {9, 7, 33}} {
		positions := l.Rows * l.Positions
		n := positions * l.Classes
		z, g := b.normals(n), b.normals(l.Rows)
		g[0] = 0 // padding
		shares, classes := make([]float32, n), make([]float32, positions)
		ofShares, ofClasses := make([]float64, l.Rows), make([]float64, l.Rows)
		gradShares, gradClasses := make([]float64, n), make([]float64, n)
		for row := range l.Rows {
			counted := 0
			for p := row * l.Positions; p < (row+1)*l.Positions; p++ {
				shares[p*l.Classes+b.IntN(l.Classes)] += 0.25
				shares[p*l.Classes+b.IntN(l.Classes)] += 0.75
				classes[p] = float32(b.IntN(l.Classes))
				if p%5 == 4 {
					classes[p] = -1
					continue
				}
				counted++
			}
			for p := row * l.Positions; p < (row+1)*l.Positions; p++ {
				y, logs := softmax(z[p*l.Classes:], l.Classes, 1)
				for i := range y {
					k := p*l.Classes + i
					ofShares[row] -= float64(shares[k]) * logs[i] / float64(l.Positions)
					gradShares[k] = float64(g[row]) / float64(l.Positions) * (y[i] - float64(shares[k]))
					if classes[p] < 0 {
						continue
					}
					own := 0.0
					if i == int(classes[p]) {
						own = 1
						ofClasses[row] -= logs[i] / float64(counted)
					}
					gradClasses[k] = float64(g[row]) / float64(counted) * (y[i] - own)
				}
			}
		}
		logits, given, loss, dst := b.put(z), b.put(g), b.room(l.Rows), b.room(n)
		labels := b.put(shares)
		b.must(CrossEntropy(b.stream, loss, logits, labels, l))
		b.near(fmt.Sprint("cross-entropy ", l), b.get(loss, l.Rows), ofShares, 1e-5)
		b.must(CrossEntropyGradient(b.stream, dst, logits, labels, given, l))
		b.near(fmt.Sprint("its gradient ", l), b.get(dst, n), gradShares, 1e-5)
		labels = b.put(classes)
		b.must(CrossEntropyIndex(b.stream, loss, logits, labels, l))
		b.near(fmt.Sprint("cross-entropy of classes ", l), b.get(loss, l.Rows), ofClasses, 1e-5)
		b.must(CrossEntropyIndexGradient(b.stream, dst, logits, labels, given, l))
		b.near(fmt.Sprint("its gradient ", l), b.get(dst, n), gradClasses, 1e-5)
	}
}

func TestSquaredError(t *testing.T) {
	b := start(t)
	const rows, n = 5, 300
	y, target, g := b.normals(rows*n), b.normals(rows*n), b.normals(rows)
	g[2], y[2*n] = 0, float32(math.NaN()) // padding
	want, gradient := make([]float64, rows), make([]float64, rows*n)
	for i := range y {
		d := float64(y[i]) - float64(target[i])
		want[i/n] += d * d / 2
		if g[i/n] != 0 {
			gradient[i] = float64(g[i/n]) * d
		}
	}
	py, pt, loss, dst := b.put(y), b.put(target), b.room(rows), b.room(rows*n)
	b.must(SquaredError(b.stream, loss, py, pt, rows, n))
	b.near("squared error", b.get(loss, rows), want, 1e-6)
	b.must(SquaredErrorGradient(b.stream, dst, py, pt, b.put(g), rows, n))
	b.near("its gradient", b.get(dst, rows*n), gradient, 1e-6)
}

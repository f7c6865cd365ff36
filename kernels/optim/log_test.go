package optim

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestLogIsAProcessor runs the pieces backwards, each a second time after what it changes was put back.
func TestLogIsAProcessor(t *testing.T) {
	const width = PieceLength + 5
	r := rand.New(rand.NewPCG(1, 2))
	numbers := func(n int) []float32 {
		x := make([]float32, n)
		for i := range x {
			x[i] = r.Float32()
		}
		return x
	}
	moments := Moments{0.9, 0.1, 0.99, 0.01, 2, 3, 1e-6}
	momentum, adam := Momentum{0.5, 0.1, 0.9, 1, 0.01, true}, Adam{0.5, 0.1, 0.99, 0.01, moments}
	rows := Gradient{slices.Concat([]float32{2}, numbers(width), []float32{0}, numbers(width)), width}
	for name, update := range map[string]func(u Unit, p, g, m, v []float32){
		"SGD":      func(u Unit, p, g, _, _ []float32) { u.SGD(SGD{0.5, 0.1, 0.01}, p, Gradient{Data: g}) },
		"Momentum": func(u Unit, p, g, m, _ []float32) { u.Momentum(momentum, p, Gradient{Data: g}, m) },
		"Adam":     func(u Unit, p, g, m, v []float32) { u.Adam(adam, p, Gradient{Data: g}, m, v) },
		"rows":     func(u Unit, p, _, m, v []float32) { u.Adam(adam, p, rows, m, v) },
		"Adaptive": func(u Unit, p, g, _, v []float32) {
			u.Adaptive(Adaptive{0.5, 0.1, 0.9, 0.1, 1e-6, 0.01}, p, Gradient{Data: g}, v)
		},
		"LAMB": func(u Unit, p, g, m, v []float32) { u.LAMB(Direction{0.5, 0.1, moments}, 0.01, p, g, m, v) },
		"LARS": func(u Unit, p, g, m, _ []float32) { u.LARS(momentum, 0.01, p, g, m) },
	} {
		const n = 3 * width
		g, before := numbers(n), numbers(3*n)
		got, want := slices.Clone(before), slices.Clone(before)
		update(new(Processor), want[:n], slices.Clone(g), want[n:2*n], want[2*n:])
		var l Log
		update(&l, got[:n], g, got[n:2*n], got[2*n:])
		if !slices.Equal(got, before) {
			t.Errorf("%s: logging has changed something", name)
		}
		for i := l.Pieces() - 1; i >= 0; i-- {
			arrays := l.Changes(i)
			saved := slices.Concat(arrays[:]...)
			l.Run(i)
			for _, x := range arrays {
				saved = saved[copy(x, saved):]
			}
			l.Run(i)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the pieces give other bits than a Processor", name)
		}
	}
}

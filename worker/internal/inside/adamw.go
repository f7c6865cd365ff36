package inside

import (
	"fmt"
	"math"

	G "gorgonia.org/gorgonia"
)

// adamW is AdamW (Loshchilov and Hutter, 2019) with the options of a gorgonia.AdamW. It replaces gorgonia's
// Step, which updates a copy of the weights and so never trains.
type adamW struct {
	steps   int
	moments []*struct{ mean, square G.Value }
}

func (a *adamW) step(s *Solver, model []G.ValueGrad) error {
	if a.moments == nil {
		s.Allocate(len(model))
		for i, p := range model {
			for k := range s.Moments {
				moment, err := G.CloneValue(p.Value())
				if err != nil {
					return err
				}
				s.SetMoment(i, k, G.ZeroValue(moment))
			}
		}
	}
	if len(model) != len(a.moments) {
		return fmt.Errorf("AdamW was given %d parameters, and %d in its first step", len(model), len(a.moments))
	}
	a.steps++
	for i, p := range model {
		grad, err := p.Grad()
		if err != nil {
			return err
		}
		w32, w64 := Floats(p.Value())
		g32, g64 := Floats(grad)
		m32, m64 := Floats(a.moments[i].mean)
		v32, v64 := Floats(a.moments[i].square)
		if len(g32) != len(w32) || len(g64) != len(w64) || len(m32) != len(w32) || len(m64) != len(w64) {
			return fmt.Errorf("AdamW: parameter %d, its gradient and its moments differ in type or size", i)
		}
		updateAdamW(s, a.steps, w32, g32, m32, v32)
		updateAdamW(s, a.steps, w64, g64, m64, v64)
	}
	return nil
}

// updateAdamW applies step t to the weights w. The options change the gradient in gorgonia's order:
// L1, L2, batch size, clipping.
func updateAdamW[T float32 | float64](s *Solver, t int, w, grad, mean, square []T) {
	rate, decay, eps := *s.Rate, s.Option("λ"), s.Option("ɛ")
	beta1, beta2 := s.Option("β1"), s.Option("β2")
	l1, l2, batch, clip := s.Option("l1reg"), s.Option("l2reg"), max(s.Option("batch"), 1), s.Option("clip")
	bias1, bias2 := 1-math.Pow(beta1, float64(t)), 1-math.Pow(beta2, float64(t))
	for i := range w {
		x, g := float64(w[i]), float64(grad[i])
		if x != 0 {
			g += l1 * math.Copysign(1, x)
		}
		g = (g + l2*x) / batch
		if clip > 0 {
			g = max(-clip, min(g, clip))
		}
		m := beta1*float64(mean[i]) + (1-beta1)*g
		v := beta2*float64(square[i]) + (1-beta2)*g*g
		w[i] = T(x*(1-rate*decay) - rate*(m/bias1)/(math.Sqrt(v/bias2)+eps))
		grad[i], mean[i], square[i] = 0, T(m), T(v)
	}
}

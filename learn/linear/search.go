package linear

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

const (
	pairsKept = 10 // pairs of a step and the gradient's change that L-BFGS remembers
	trials    = 30 // points that a line search tries

	sufficient = 1e-4 // share of the promised decrease that a step must reach (Armijo)
	steep      = 0.9  // share of the first slope at which a step is too short (Wolfe)
	noise      = 1e-6 // of a value, relative to it, from rounding in float32
)

// The states of a search.
const (
	fresh = iota
	searching
	converged
	stalled
)

// position is the part of a search's state that has a fixed size.
type position struct {
	Status, Iterations int64
	Pairs              int64   // since the history was last forgotten; pair i lies in slot i % pairsKept
	First, Value       float64 // of the objective
	Steepest           float64 // is what the tolerance bounds
	Scale              float64 // the inverse curvature along the last step
	Curvature          [pairsKept]float64
}

// search minimises f(x) + Σ l1·|x| for a smooth convex f whose gradients and curvatures are of the order of 1.
// Only begin and accept change its state.
type search struct {
	*position
	x, gradient []float64 // the gradient is f's
	history     []float32

	f         func(x, gradient []float64) (float64, error)
	l1        []float64 // nil for none
	tolerance float64

	// What propose has found.
	found, forget      bool
	next, nextGradient []float64
	nextValue          float64
	direction, change  []float32
}

// begin starts at x.
func (s *search) begin() (err error) {
	if s.Value, err = s.value(s.x, s.gradient); err == nil {
		s.First = s.Value
		s.judge()
	}
	return err
}

func (s *search) value(x, gradient []float64) (float64, error) {
	v, err := s.f(x, gradient)
	for i, weight := range s.l1 {
		v += weight * math.Abs(x[i])
	}
	return v, err
}

// slope is the objective's derivative by x[i]. At a kink it is the one nearest to 0: OWL-QN's pseudo-gradient.
func (s *search) slope(i int) float64 {
	g := s.gradient[i]
	switch {
	case s.l1 == nil:
		return g
	case s.x[i] != 0:
		return g + math.Copysign(s.l1[i], s.x[i])
	}
	return math.Copysign(max(math.Abs(g)-s.l1[i], 0), g)
}

// judge decides whether the search has converged. The gradient counts relative to the residuals, which shrink with
// the root of the value, down to where rounding takes over.
func (s *search) judge() {
	steepest := 0.0
	for i := range s.x {
		steepest = max(steepest, math.Abs(s.slope(i)))
	}
	if s.First > 0 {
		steepest /= math.Sqrt(max(s.Value/s.First, 1e-4))
	}
	s.Steepest, s.Status = steepest, searching
	if steepest <= s.tolerance {
		s.Status = converged
	}
}

func (s *search) pair(number int64) (step, change []float32, slot int) {
	n, slot := len(s.x), int(number%pairsKept)
	return s.history[2*slot*n:][:n], s.history[(2*slot+1)*n:][:n], slot
}

// aim sets the direction by the two-loop recursion over so many of the newest pairs.
func (s *search) aim(pairs int64) {
	d := s.direction
	for i := range d {
		d[i] = float32(-s.slope(i))
	}
	if pairs == 0 {
		return
	}
	var shares [pairsKept]float64
	for p := s.Pairs - 1; p >= s.Pairs-pairs; p-- {
		step, change, slot := s.pair(p)
		shares[slot] = float64(vec.Dot(step, d)) / s.Curvature[slot]
		vec.AddScaled(d, change, float32(-shares[slot]))
	}
	vec.Scale(d, d, float32(s.Scale))
	for p := s.Pairs - pairs; p < s.Pairs; p++ {
		step, change, slot := s.pair(p)
		vec.AddScaled(d, step, float32(shares[slot]-float64(vec.Dot(change, d))/s.Curvature[slot]))
	}
}

// propose looks for the next point: with the history, and if that fails, straight downhill.
func (s *search) propose() (err error) {
	if n := len(s.x); s.next == nil {
		s.next, s.nextGradient, s.direction, s.change = make([]float64, n), make([]float64, n), make([]float32, n), make([]float32, n)
	}
	s.aim(min(s.Pairs, pairsKept))
	s.found, err = s.line()
	if s.forget = !s.found && err == nil && s.Pairs > 0; s.forget {
		s.aim(0)
		s.found, err = s.line()
	}
	return err
}

// move sets the next point, within the orthant that the slope leads into. It returns the change that the slope promises.
func (s *search) move(length float64) (promised float64) {
	for i, x := range s.x {
		to, slope := x+length*float64(s.direction[i]), s.slope(i)
		if s.l1 != nil && s.l1[i] > 0 && (to*x < 0 || x == 0 && to*slope >= 0) {
			to = 0
		}
		s.next[i] = to
		promised += slope * (to - x)
	}
	return promised
}

// line searches along the direction. Where rounding hides the decrease, the slope at the step's end decides
// (Hager and Zhang 2005, the approximate Wolfe conditions).
func (s *search) line() (found bool, err error) {
	length, shortened := 1.0, false
	for trial := range trials {
		promised := s.move(length)
		if !(promised < 0) {
			length, shortened = length/4, true
			continue
		}
		if s.nextValue, err = s.value(s.next, s.nextGradient); err != nil {
			return false, err
		}
		left := promised // the slope at the end, times the step
		for i, to := range s.next {
			left += (s.nextGradient[i] - s.gradient[i]) * (to - s.x[i])
		}
		gained := s.nextValue - s.Value
		switch {
		case math.IsNaN(gained+left) || math.IsInf(gained, 0):
			length, shortened = length/10, true
		case gained > sufficient*promised && (gained > noise*s.Value || left > -steep*promised):
			length, shortened = length*min(max(promised/(promised-gained)/2, 0.05), 0.5), true // a parabola's minimum
		case left < steep*promised && !shortened && trial < trials/2:
			length *= 4
		default:
			return true, nil
		}
	}
	return false, nil
}

// accept goes to the proposed point.
func (s *search) accept() {
	if !s.found {
		s.Status = stalled
		return
	}
	if s.forget {
		s.Pairs = 0
	}
	var curvature, square float64
	for i, to := range s.next {
		step, change := to-s.x[i], s.nextGradient[i]-s.gradient[i]
		if s.l1 != nil && to == 0 && step == 0 { // the history describes only the coefficients that are in use
			change = 0
		}
		s.direction[i], s.change[i] = float32(step), float32(change)
		curvature, square = curvature+step*change, square+change*change
	}
	if curvature > 1e-12*square {
		step, change, slot := s.pair(s.Pairs)
		copy(step, s.direction)
		copy(change, s.change)
		s.Curvature[slot], s.Scale = curvature, curvature/square
		s.Pairs++
	}
	copy(s.x, s.next)
	copy(s.gradient, s.nextGradient)
	s.Value = s.nextValue
	s.Iterations++
	s.judge()
}

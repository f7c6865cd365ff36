package linear

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
)

const (
	pairsKept = 10 // L-BFGS history size, in pairs of step and gradient change
	trials    = 30 // maximum evaluations per line search

	sufficient = 1e-4 // fraction of the predicted decrease that a step must achieve (Armijo)
	steep      = 0.9  // a step is too short if its final slope exceeds this fraction of the initial slope (Wolfe)
	noise      = 1e-6 // relative error of the objective from float32 rounding
)

// The values of the solver's Status.
const (
	fresh = iota
	searching
	converged
	stalled
)

// position holds the L-BFGS solver's counters and scalars. It is the fixed-size part of its checkpointed state.
type position struct {
	Status, Iterations int64
	Pairs              int64   // pairs since the last history reset; pair i is in slot i % pairsKept
	First, Value       float64 // initial and current objective value
	Steepest           float64 // largest scaled gradient element, which is compared with the tolerance
	Scale              float64 // the inverse curvature along the last step
	Curvature          [pairsKept]float64
}

// search is the L-BFGS solver, or OWL-QN with an L1 penalty. It minimizes f(x) + Σ l1·|x| for a smooth convex f
// whose gradients and curvatures are of order 1. Only begin and accept change its checkpointed state.
type search struct {
	*position
	x, gradient []float64 // the gradient is f's
	history     []float32

	f         func(x, gradient []float64) (float64, error)
	l1        []float64 // nil for none
	tolerance float64

	// Results of propose.
	found, forget      bool
	next, nextGradient []float64
	nextValue          float64
	direction, change  []float32
}

// begin evaluates the objective and its gradient at the initial point s.x, and tests for convergence.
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

// slope returns the partial derivative of the objective with respect to x[i]. At a kink it returns the subgradient
// nearest to 0, which is OWL-QN's pseudo-gradient.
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

// judge tests for convergence by comparing the largest gradient element with the tolerance. The gradient is
// measured relative to the size of the residuals, which is estimated as the square root of the objective divided by
// its initial value. The estimate has a floor, because rounding error eventually dominates.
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

// aim computes the search direction with the L-BFGS two-loop recursion, using the given number of most recent pairs
// of step and gradient change. With no pairs, the direction is steepest descent.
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

// propose searches for the next point along the L-BFGS direction, and falls back to steepest descent.
func (s *search) propose() (err error) {
	if s.next == nil {
		n := len(s.x)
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

// move sets s.next to a step of the given length along the search direction. With an L1 penalty, the result is
// projected onto the current orthant, as in OWL-QN. It returns the first-order prediction of the change in the
// objective.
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

// line runs a line search along the current search direction, and reports whether it found an acceptable point,
// which it leaves in s.next. If the objective's change is below rounding error, it judges a step by the slope at
// its end instead (the approximate Wolfe conditions of Hager and Zhang 2005).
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

// accept moves the solver to the point that propose found and updates the L-BFGS history. If there is no such
// point, it marks the solver as stalled.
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

package worker

import "math"

// A Schedule returns the learning rate for a step, counted from 0, in a job with size ranks.
type Schedule func(step, size int) float64

// Constant returns a schedule with a fixed learning rate.
func Constant(rate float64) Schedule {
	return func(int, int) float64 { return rate }
}

// Scaled multiplies s by the number of ranks. This is the linear scaling rule for a global batch that grows with
// the job (Goyal et al. 2017, section 2.1).
func Scaled(s Schedule) Schedule {
	return func(step, size int) float64 { return s(step, size) * float64(size) }
}

// WarmUp increases the rate linearly to that of next over the first steps (Goyal et al. 2017, section 2.2).
func WarmUp(steps int, next Schedule) Schedule {
	return func(step, size int) float64 {
		rate := next(step, size)
		if step < steps {
			rate *= float64(step+1) / float64(steps+1)
		}
		return rate
	}
}

// Decay multiplies the rate of next by factor at regular intervals. every is the length of an interval, in steps.
func Decay(every int, factor float64, next Schedule) Schedule {
	return func(step, size int) float64 {
		rate := next(step, size)
		for ; step >= every; step -= every {
			rate *= factor
		}
		return rate
	}
}

// Cosine decays the rate of next to zero over the given number of steps, by cosine annealing (Loshchilov and Hutter
// 2017).
func Cosine(steps int, next Schedule) Schedule {
	return func(step, size int) float64 { return next(step, size) * anneal(1, 0, float64(step), float64(steps)) }
}

// Polynomial multiplies the rate of next by (1 − step/steps)^power, down to zero. A power of 1 gives linear decay.
func Polynomial(steps int, power float64, next Schedule) Schedule {
	return func(step, size int) float64 {
		return next(step, size) * math.Pow(max(0, 1-float64(step)/float64(max(steps, 1))), power)
	}
}

// OneCycle rises from 1/25 of next's rate to the full rate over the first 30% of the steps, and then decays to
// nearly zero (Smith and Topin 2019). The rates match PyTorch's OneCycleLR, but momentum is not cycled.
func OneCycle(steps int, next Schedule) Schedule {
	const first, last = 1.0 / 25, 1.0 / 25 / 1e4
	peak := 0.3*float64(steps) - 1
	return func(step, size int) float64 {
		if float64(step) < peak {
			return next(step, size) * anneal(first, 1, float64(step), peak)
		}
		return next(step, size) * anneal(1, last, float64(step)-peak, float64(steps-1)-peak)
	}
}

// anneal interpolates between from and to along half a cosine period. Once step reaches steps, the result is to.
func anneal(from, to, step, steps float64) float64 {
	if step >= steps {
		return to
	}
	return to + (from-to)*(1+math.Cos(math.Pi*step/steps))/2
}

// at interpolates a schedule for a fractional number of ranks.
func (s Schedule) at(step int, ranks float64) float64 {
	lower := int(ranks)
	rate := s(step, lower)
	if part := ranks - float64(lower); part > 0 {
		rate += part * (s(step, lower+1) - rate)
	}
	return rate
}

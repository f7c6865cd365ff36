package worker

import "math"

// Schedule is the learning rate of a step in a world of size ranks.
type Schedule func(step, size int) float64

// Constant is the same rate throughout.
func Constant(rate float64) Schedule {
	return func(int, int) float64 { return rate }
}

// Scaled multiplies a schedule by the world's size, as a global batch that grows with the
// world needs it (Goyal et al. 2017, section 2.1).
func Scaled(s Schedule) Schedule {
	return func(step, size int) float64 { return s(step, size) * float64(size) }
}

// WarmUp reaches next's rate linearly over the first steps (Goyal et al. 2017, section 2.2).
func WarmUp(steps int, next Schedule) Schedule {
	return func(step, size int) float64 {
		rate := next(step, size)
		if step < steps {
			rate *= float64(step+1) / float64(steps+1)
		}
		return rate
	}
}

// Decay multiplies next's rate by factor after every so many steps.
func Decay(every int, factor float64, next Schedule) Schedule {
	return func(step, size int) float64 {
		rate := next(step, size)
		for ; step >= every; step -= every {
			rate *= factor
		}
		return rate
	}
}

// Cosine lets next's rate fall to zero along half a cosine, over so many steps (Loshchilov and Hutter 2017).
func Cosine(steps int, next Schedule) Schedule {
	return func(step, size int) float64 { return next(step, size) * anneal(1, 0, float64(step), float64(steps)) }
}

// Polynomial lets next's rate fall to zero over so many steps, as (1 − step/steps) to a power: 1 is a line.
func Polynomial(steps int, power float64, next Schedule) Schedule {
	return func(step, size int) float64 {
		return next(step, size) * math.Pow(max(0, 1-float64(step)/float64(max(steps, 1))), power)
	}
}

// OneCycle rises from a 25th of next's rate to all of it in the first 30 % of the steps, and then falls to
// nearly zero (Smith and Topin 2019). The rates are those of torch's OneCycleLR; momentum stays as it is.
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

// anneal moves from one value to another along half a cosine, and stays there.
func anneal(from, to, step, steps float64) float64 {
	if step >= steps {
		return to
	}
	return to + (from-to)*(1+math.Cos(math.Pi*step/steps))/2
}

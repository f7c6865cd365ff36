package graph

import (
	"errors"
	"slices"

	"gorgonia.org/tensor"
)

const (
	resetCause       = "gorgonia resets them in SetTraining(true) and in a new machine without G.EvalMode: export before these calls"
	warnOfUntrained  = "the exported BatchNorm has untrained running statistics. " + resetCause
	warnOfBatchStats = "the exported BatchNorm uses the statistics of the last batch, because its running statistics are lost. " + resetCause
)

// statistics returns the running statistics of the batch norm n.
//
// gorgonia resets them whenever the operator returns to training mode, as after a validation. The operator still has
// the coefficients of its last pass, y = αx + β, and these give the statistics that the pass used:
//
//	mean = -β/α    variance = 1/α² - ε
func (c *inference) statistics(n stockNode) (mean, variance []float32, err error) {
	read := func(field string) []float32 {
		t := (*tensor.Dense)(n.field(field).UnsafePointer())
		data := make([]float32, t.Shape().TotalSize())
		err = errors.Join(err, store(data, t))
		return data
	}
	mean, variance = read("runningMean"), read("runningVariance")
	if !untrained(mean, variance) {
		return mean, variance, err
	}
	alpha, beta := read("alpha"), read("beta")
	if !slices.Contains(alpha, 0) { // a pass has run
		for i, a := range alpha {
			mean[i] = -beta[i] / a
			variance[i] = max(0, 1/(a*a)-epsilonOf(n.Node))
		}
	}
	switch {
	case untrained(mean, variance):
		c.warn(warnOfUntrained)
	case largest(read("saveVariance")) > 0: // only a pass in training mode sets it
		c.warn(warnOfBatchStats)
	}
	return mean, variance, err
}

// untrained reports whether running statistics are those of a new or reset operator, up to rounding.
func untrained(mean, variance []float32) bool {
	low, high := slices.Min(variance), slices.Max(variance)
	return largest(mean) == 0 && (high == 0 || low > 1-1e-6 && high < 1+1e-6)
}

package worker

import (
	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

// A loss with ignored targets is the mean over the non-ignored targets in the global batch, as with PyTorch's
// ignore_index. The model weights each row by the fraction of its targets that are not ignored, so the sums of
// losses and gradients are divided by
//
//	samples - ignored targets of all ranks / targets per sample
//
// The control vector reports whether any rank ignored a target. Only then are the counts summed, in a separate
// all-reduce, because an extra element in a bucket would change the order in which its gradients are summed.

// targetIgnorer is a Model whose loss is a mean over the targets in one input, ignoring negative targets. Backward
// weights each row by the fraction of its targets that are not ignored.
type targetIgnorer interface {
	IgnorableTargets() (input int, ok bool)
}

// ignorableTargets returns the input of m that can have ignored targets. Its width is 0 if there is none.
func ignorableTargets(m Model, inputs []matrix) matrix {
	if m, ok := m.(targetIgnorer); ok {
		if input, ok := m.IgnorableTargets(); ok {
			return inputs[input]
		}
	}
	return matrix{}
}

// ignoredIn returns the number of ignored targets in the rows from lo to hi.
func (f *feed) ignoredIn(lo, hi int) int {
	return negatives(f.targets.data[lo*f.targets.width : hi*f.targets.width])
}

// lossWeight returns the weight of a row's loss.
func (f *feed) lossWeight(row int) float64 {
	if f.targets.width == 0 {
		return 1
	}
	return countedFraction(f.targets.data[row*f.targets.width:][:f.targets.width])
}

// countedFraction returns the fraction of the given class indices that are not ignored.
func countedFraction(classes []float32) float64 {
	return float64(len(classes)-negatives(classes)) / float64(len(classes))
}

func negatives(values []float32) (n int) {
	for _, v := range values {
		if v < 0 {
			n++
		}
	}
	return n
}

// ignoredTargets counts the targets that a step ignores.
type ignoredTargets struct {
	count   [1]int64 // this rank's count; after sum, the count over all ranks
	samples float64  // after sum: the count divided by the number of targets per sample
}

// countIgnored counts the ignored targets of the micro-batch whose loss was just computed. With model parallelism,
// only one rank of each replica counts them.
func (x *stepper) countIgnored(rows int) {
	if x.groups.scores() {
		x.ignored.count[0] += int64(x.feed.ignoredIn(0, rows))
	}
}

// markIgnored notes in this rank's control vector whether it has ignored any target.
func (x *stepper) markIgnored(w *controlVector) {
	if x.ignored.count[0] > 0 {
		w[wordTargets] = int64(x.feed.targets.width)
	}
}

// sum all-reduces the ranks' counts of ignored targets. It skips that if the reduced controlVector (all) shows that
// no rank ignored any. It is collective.
func (t *ignoredTargets) sum(world *collective.Comm, all *controlVector) error {
	if all[wordTargets] == 0 {
		return nil
	}
	err := world.AllReduce(kernels.Of(t.count[:]), kernels.Sum)
	t.samples = float64(t.count[0]) / float64(all[wordTargets])
	return err
}

// divisor returns the divisor for a step's sums of losses and gradients. If all targets were ignored, the sums are
// 0 and divisor returns 1.
func (t *ignoredTargets) divisor(samples int) float64 {
	if t.all(samples) {
		return 1
	}
	return float64(samples) - t.samples
}

// all reports whether every target was ignored in a global batch with the given number of samples.
func (t *ignoredTargets) all(samples int) bool { return t.samples > 0 && t.samples == float64(samples) }

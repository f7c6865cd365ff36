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

// ignoredTargets counts the targets that a step ignores.
type ignoredTargets struct {
	count   [1]int64 // this rank's count; after sum, the count over all ranks
	samples float64  // after sum: the count divided by the number of targets per sample
}

// countIgnored counts the ignored targets of the micro-batch whose loss was just computed. With model parallelism,
// only one rank of each replica counts them.
func (x *stepper) countIgnored(rows int) {
	if x.groups.scores() {
		x.ignored.count[0] += int64(x.feed.IgnoredIn(0, rows))
	}
}

// markIgnored notes in this rank's control vector whether it has ignored any target.
func (x *stepper) markIgnored(w *controlVector) {
	if x.ignored.count[0] > 0 {
		w[wordTargets] = int64(x.feed.TargetsPerSample())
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

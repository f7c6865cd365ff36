package worker

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
)

// commit makes the ranks agree on the outcome of a training step. It adds the results of this rank's forward and
// backward pass, such as a non-finite gradient, to the flags in w, and all-reduces w. No rank applies the step's
// update before its call of commit has returned.
func (x *stepper) commit(w *protocol.Vector) error {
	world, modelParallel := x.groups.World, x.mesh.Size() > 1
	if x.st.ClipNorm != 0 && x.st.sharded() {
		if err := x.sumSquares(); err != nil {
			return err
		}
	}
	if x.nonFiniteCode != 0 {
		w[protocol.NonFinite] = int64(world.Rank())<<32 | x.nonFiniteCode
	}
	if x.ignored.count[0] > 0 {
		w[protocol.Targets] = int64(x.feed.TargetsPerSample())
	}
	if modelParallel && x.Replica == 0 && x.scores() {
		w[protocol.Loss] = int64(math.Float32bits(x.reducer.Loss()))
	}
	// Only data-parallel peers have the same state, so each coordinate has its own pair of hashes.
	hashes := x.words[copy(x.words, w[:]):]
	for i := range hashes {
		hashes[i] = math.MinInt64
	}
	if x.st.compared(x.mesh, world.Rank()) {
		copy(hashes[2*x.Coordinate:], w[protocol.Hash:protocol.Inverse+1])
	}
	if err := world.AllReduce(kernels.Of(x.words), kernels.Max); err != nil {
		return err
	}
	copy(w[:], x.words)
	for i := 0; i < len(hashes) && (i == 0 || w[protocol.Hash] == ^w[protocol.Inverse]); i += 2 { // keep a pair that differs, if any
		w[protocol.Hash], w[protocol.Inverse] = hashes[i], hashes[i+1]
	}
	if modelParallel {
		x.reducer.SetLoss(math.Float32frombits(uint32(w[protocol.Loss])))
	}
	return nil
}

// sumSquares computes the squared global gradient norm of a sharded model, for gradient clipping, and stores it in
// x.squares. An element that several ranks hold is counted by only one of them.
func (x *stepper) sumSquares() error {
	squares := &x.partial
	*squares = optim.Squares{}
	grads, rows := x.reducer.Grads(), x.reducer.Rows()
	for _, i := range x.counted {
		if rows == nil || rows[i] == nil {
			squares.Add(kernels.As[float32](grads[i].Data))
		}
	}
	for _, i := range x.counted {
		for k := 0; rows != nil && rows[i] != nil && k < rows[i].Len(); k++ {
			_, grad := rows[i].At(k)
			squares.Add(grad)
		}
	}
	if x.fsdp != nil {
		x.fsdp.AddSquares(squares)
	}
	if x.tables != nil {
		x.tables.AddSquares(squares)
	}
	x.squares[0] = squares.Sum()
	return x.groups.World.AllReduce(kernels.Of(x.squares[:]), kernels.Sum)
}

// nonFinite returns the error for the NaN or infinity that the reduced control vector w reports, with the rank and
// the gradient or loss at fault.
func (x *stepper) nonFinite(w protocol.Vector) *NonFiniteError {
	odd := w[protocol.NonFinite]
	e := &NonFiniteError{Step: x.st.step + 1, Rank: int(odd >> 32)}
	module := &x.st.store.Layout.Modules[x.mesh.Positions[e.Rank].Coordinate]
	switch param := int(odd&(1<<32-1)) - 2; {
	case odd == 0:
		e.What = fmt.Sprintf("the sum of gradients in %v", x.st.Wire)
	case param < 0:
		e.What = "the loss"
	case param < module.Params:
		e.What = "the gradient of " + module.Tensors[param].Name
	default:
		e.What = "the gradient of " + x.st.tables[param-module.Params].Name
	}
	return e
}

// A loss with ignored targets is the mean over the non-ignored targets in the global batch, as with PyTorch's
// ignore_index. The model weights each row by the fraction of its targets that are not ignored, so the sums of
// losses and gradients are divided by
//
//	samples - ignored targets of all ranks / targets per sample
//
// The control vector reports whether any rank ignored a target. Only then are the counts summed, in a separate
// all-reduce, because an extra element in a bucket would change the order in which its gradients are summed.

// ignoredTargets counts the targets (labels) in a training step that the loss ignores, as with PyTorch's
// ignore_index.
type ignoredTargets struct {
	count   [1]int64 // this rank's count; after sum, the count over all ranks
	samples float64  // after sum: the count divided by the number of targets per sample
}

// sum all-reduces the ranks' counts of ignored targets. It skips that if the reduced control vector (all) shows that
// no rank ignored any. It is collective.
func (t *ignoredTargets) sum(world *collective.Comm, all *protocol.Vector) error {
	if all[protocol.Targets] == 0 {
		return nil
	}
	err := world.AllReduce(kernels.Of(t.count[:]), kernels.Sum)
	t.samples = float64(t.count[0]) / float64(all[protocol.Targets])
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

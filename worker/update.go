package worker

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// An update holds the learning rate and the other values that are needed to apply a step's summed gradients. Each
// rank keeps the last one, so that a rank that missed the step because of a failure can apply it during recovery.
type update struct {
	Rate, Factor float64 // the gradients are multiplied by Factor
	Samples      int64   // in the global batch
	Skipped      bool
}

// A pendingUpdate holds a rank's gradients and batch statistics for a step that is not applied yet. Their memory
// stays valid after a failure, because the gradient buckets are kept until the next session allocates its own.
type pendingUpdate struct {
	summed bool // all shards of a sharded state have their summed gradients
	grads  []Tensor
	rows   []*Rows
	stats  []float32 // for Observer.Absorb
}

// apply averages and clips the gradients of a step that all ranks have agreed to apply, and runs the optimizer. If
// skipped is set, it only counts the step. It returns the mean loss. It fails only if the optimizer or
// stepper.prepare fails or, with State.ShareState, if no rank of the host has applied the step.
func (x *stepper) apply(skipped bool) (loss float64, err error) {
	x.timings.Record(steptime.Other)
	defer x.timings.Record(steptime.Optimizer)
	st, u := x.st, update{Factor: 1 / x.ignored.divisor(x.step.Weight), Samples: int64(x.step.Weight), Skipped: skipped}
	loss = float64(x.reducer.Loss()) * u.Factor
	if !skipped {
		u.Factor *= x.clip(u.Factor)
		if err := x.prepare(u.Factor); err != nil {
			return 0, err
		}
		u.Rate = st.rate(len(x.mesh.Replicas))
	}
	st.updating = true
	if st.host != nil {
		err = st.host.Update(func() error { return st.updateShared(u) }, st.averageShare(st.step+1))
	}
	if err == nil {
		err = st.updateShards(u)
	}
	st.updating = false
	if err != nil {
		return 0, err
	}
	st.step, st.last, st.pending = st.step+1, u, pendingUpdate{}
	if !skipped && st.Wire == kernels.Float16 && len(x.mesh.Replicas) > 1 {
		st.scaling = x.scale.Next()
	}
	return loss, nil
}

// prepare computes the update directions of an optimizer that works on whole matrices, such as Muon. The argument
// factor averages and clips the summed gradients, so it is known only after the ranks have agreed to apply the
// step. Because prepare communicates, it ends with a barrier if the state is sharded. A rank that applies the step
// then knows that all others can apply it too, even after a failure. It is collective.
func (x *stepper) prepare(factor float64) error {
	if x.directions == nil {
		return nil
	}
	if err := x.directions.Compute(factor); err != nil || !x.st.sharded() {
		return err
	}
	x.doing.Set(steptime.Waits)
	defer x.doing.Set(steptime.Works)
	defer x.timings.Record(steptime.Comm)
	return x.groups.World.Barrier()
}

// rate returns the learning rate of the next step.
func (st *State) rate(replicas int) float64 {
	ranks := float64(replicas)
	if st.position.World > 0 {
		ranks = st.position.RateRanks(st.step, st.rampSteps())
	}
	rate := st.Rate.at(st.step, ranks) * st.record.factor()
	if st.scales {
		rate *= ranks
	}
	return rate
}

// clip returns the factor that clips the gradients to State.ClipNorm. The argument factor converts the summed
// gradients to their average, whose global norm is what is clipped. The norm is bit-identical on all ranks.
func (x *stepper) clip(factor float64) float64 {
	switch {
	case x.st.ClipNorm == 0:
		return 1
	case x.st.sharded():
		x.norm = math.Sqrt(x.squares[0]) * factor
	default:
		x.norm = x.reducer.Norm() * factor
	}
	const epsilon = 1e-6 // as in torch.nn.utils.clip_grad_norm_
	return min(1, x.st.ClipNorm/(x.norm+epsilon))
}

// updateShards runs the optimizer on the shards that this rank holds, with the summed gradients of the current
// step. It also updates the model's buffers, such as batch norm statistics. It does nothing if the step is skipped.
func (st *State) updateShards(u update) error {
	if u.Skipped {
		return nil
	}
	st.cached = false
	if err := st.store.Update(u.Rate, u.Factor); err != nil {
		return err
	}
	if err := st.gpuShards.Wait(); err != nil {
		st.ready, st.torn = false, true
		return err
	}
	if len(st.pending.stats) > 0 {
		st.Model.(Observer).Absorb(st.pending.stats, int(u.Samples))
	}
	return nil
}

// updateShared runs the optimizer on the parameters that the ranks of a host share.
func (st *State) updateShared(u update) error {
	if u.Skipped {
		return nil
	}
	return optimize(st.Optimizer, u.Rate, u.Factor, st.model[:len(st.pending.grads)], st.pending.grads, st.pending.rows)
}

// optimize runs an optimizer step on gradients that must first be multiplied by factor. rows is nil unless some
// gradients are sparse.
func optimize(o Optimizer, rate, factor float64, params, grads []Tensor, rows []*Rows) (err error) {
	switch fused, ok := o.(Fused); {
	case rows != nil:
		err = o.(SparseOptimizer).StepRows(rate, factor, params, grads, rows)
	case ok:
		err = fused.StepScaled(rate, factor, params, grads)
	default:
		for _, g := range grads {
			kernels.Scale32(kernels.As[float32](g.Data), float32(factor))
		}
		err = o.Step(rate, params, grads)
	}
	if err != nil {
		err = fmt.Errorf("optimizer: %w", err)
	}
	return err
}

// publish all-gathers the updated weights after a step of a sharded optimizer. It uses the gradient buckets as its
// buffers. If it fails, the step stays applied, and recovery broadcasts each weight from a rank that updated it.
func (x *stepper) publish() error {
	st := x.st
	if err := st.placement.DownloadTensors(x.sent); err != nil { // FSDP sends them in the next pass
		return err
	}
	if x.owned == nil || st.cached { // the step was skipped, or no rank caches any weights
		st.cached = !x.spare()
		return nil
	}
	peers, grads, owners := x.groups.Data, x.reducer.Grads(), x.assignment.Owners[x.Coordinate]
	for i, g := range grads {
		if owners[i] == peers.Rank() {
			copy(g.Data.Bytes, st.model[i].Data.Bytes)
		}
	}
	x.doing.Set(steptime.Waits)
	defer x.doing.Set(steptime.Works)
	defer x.timings.Record(steptime.Comm)
	for k, counts := range x.owned {
		all, at := x.reducer.Buckets().Gradients(k), 0
		for _, n := range counts[:peers.Rank()] {
			at += n
		}
		if len(all) == 0 {
			continue
		}
		if err := peers.AllGatherV(kernels.Of(all), counts, kernels.Of(all[at:][:counts[peers.Rank()]])); err != nil {
			return fmt.Errorf("the new parameters: %w", err)
		}
	}
	for i, g := range grads {
		if owners[i] != peers.Rank() {
			copy(st.model[i].Data.Bytes, g.Data.Bytes)
		}
	}
	st.cached = true
	return st.placement.UploadTensors(x.received)
}

// updateAverage updates the exponential moving average of the weights (State.Average) after a step. It skips the
// weights that are in the host's shared memory.
func (st *State) updateAverage() error {
	if st.average == nil {
		return nil
	}
	err := st.placement.DownloadWeights()
	st.store.UpdateAverage(st.averageShare(st.step))
	return err
}

// averageShare returns the coefficient of the given step's weights in the average. It applies Adam-style bias
// correction, so that the initial weights do not contribute.
func (st *State) averageShare(step int) float32 {
	return float32((1 - st.Average) / (1 - math.Pow(st.Average, float64(step))))
}

// evaluated returns the version of the weights that validation uses: the moving average, if there is one.
func (st *State) evaluated() shardstore.Version {
	if st.average != nil && st.step > 0 {
		return shardstore.Average
	}
	return shardstore.Trained
}

// bestIsCurrent reports whether Validation.KeepBest is set and the last applied step has the best validation result
// so far.
func (st *State) bestIsCurrent() bool {
	return st.best != nil && st.step > 0 && st.record.counts[bestStep] == int64(st.step)
}

// keepIfBest stores a copy of this rank's weights as the best ones, if the last step has the best validation result
// so far. It skips the weights that are in the host's shared memory.
func (st *State) keepIfBest() error {
	if !st.bestIsCurrent() {
		return nil
	}
	err := st.placement.DownloadWeights()
	st.store.KeepBest(st.evaluated())
	return err
}

func (s *Session) usesBest() bool {
	return s.at.Epochs > 0 && s.st.best != nil && s.st.record.counts[bestStep] > 0
}

// chosen returns which weights Evaluate, Save and Trained use: the trained ones, their moving average, or those
// with the best validation result.
func (s *Session) chosen() shardstore.Version {
	if s.usesBest() {
		return shardstore.Best
	}
	return s.st.evaluated()
}

// weights returns the model's tensors in version v: as trained, as their moving average, or as of the best
// validation result.
func (st *State) weights(v shardstore.Version) []Tensor {
	return [...][]Tensor{shardstore.Trained: st.model, shardstore.Average: st.average, shardstore.Best: st.best}[v]
}

package worker

import (
	"cmp"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// fetch gets the step's samples, and the rows of embedding tables that they look up. Samples that are not prefetched
// are read here only if the micro-batches need them out of order.
func (x *stepper) fetch(read Row) (err error) {
	x.batch = nil
	switch {
	case x.lookups == nil && (x.spare() || x.stage != nil && !x.stage.Reads()):
	case x.ahead != nil:
		x.batch, err = x.ahead.Batch(x.step.Number)
	case x.lookups != nil || x.stage != nil:
		x.batch, err = &x.loaded, x.feed.Load(&x.loaded, x.step.Samples, read)
	}
	if err != nil || x.lookups == nil {
		return err
	}
	return x.lookups.Begin(x.step.Number, x.batch, &x.timings)
}

// pass runs the forward and backward passes of the step's micro-batches. It stores this rank's loss in the last
// gradient bucket, to be all-reduced with the gradients. The other buckets start their all-reduce as soon as their
// gradients are final.
func (x *stepper) pass(read Row) (err error) {
	if m, ok := x.st.Model.(batchSized); ok {
		m.SetBatchSize(x.step.Weight)
	}
	if x.fsdp != nil {
		x.fsdp.BeginStep(x.sum, &x.timings)
		defer x.fsdp.EndStep()
	}
	var loss float64
	x.timings.Record(steptime.Input)
	x.inPass = true
	if x.stage != nil {
		loss, err = x.runPipeline()
	} else {
		loss, err = x.accumulate(read)
	}
	x.inPass = false
	if err = cmp.Or(err, x.failed); err != nil {
		return err
	}
	x.reducer.SetLoss(float32(loss))
	return x.findNonFinite(loss)
}

// accumulate runs the micro-batches one after the other.
func (x *stepper) accumulate(read Row) (loss float64, err error) {
	for micro := range x.st.microBatches {
		x.doing.Set(steptime.Works)
		x.first, x.last = micro == 0, micro == x.st.microBatches-1
		if lo, hi := x.samples(micro); x.batch == nil {
			if err := x.feed.Fill(x.step.Samples[lo:hi], read); err != nil {
				return 0, err
			}
		}
		x.Load(micro, true)
		l, err := x.st.Model.Backward(x.ready)
		x.timings.Record(steptime.Compute)
		if err = cmp.Or(err, x.failed); err != nil {
			return 0, err
		}
		loss += l
		x.Forwarded(micro, true)
	}
	return loss, nil
}

// runPipeline runs the micro-batches in the order of the pipeline schedule. The first call makes the model reserve
// memory for those that are in flight.
func (x *stepper) runPipeline() (loss float64, err error) {
	if x.schedule == nil {
		role := x.st.role(x.Coordinate)
		s, err := topology.Pipeline(x.st.Pipeline, role.Stages, role.Chunks, x.st.microBatches)
		if err != nil {
			return 0, BadInput(fmt.Errorf("worker.State: %w", err))
		}
		slots := make([]int, role.Chunks)
		for i := range slots {
			slots[i] = s.SlotsOf(role.Stage, i)
		}
		if err := x.st.Model.(PipelineModel).Reserve(slots, s.Kind == topology.ZeroBubble); err != nil {
			return 0, fmt.Errorf("planning the memory of %v: %w", role, err)
		}
		x.schedule = &s
	}
	return x.stage.Train(x.schedule, x, &x.timings)
}

// samples returns the range of this rank's samples that forms a micro-batch.
func (x *stepper) samples(micro int) (lo, hi int) {
	rows, n := x.st.Model.Rows(), len(x.step.Samples)
	return min(micro*rows, n), min((micro+1)*rows, n)
}

// Load copies a micro-batch into the model's inputs. If inputs is false, it sets only the mask that tells real
// samples from padding rows. It implements pipeline.Step.
func (x *stepper) Load(micro int, inputs bool) {
	lo, hi := x.samples(micro)
	switch {
	case !inputs:
		x.feed.SetMask(hi - lo)
	case x.lookups != nil:
		x.lookups.Fill(micro)
	case x.batch != nil:
		x.feed.Take(x.batch, lo, hi)
	}
	x.timings.Record(steptime.Input)
	if x.seeder != nil {
		x.seeder.Draw(x.st.batches.Seed, x.step.Epoch, x.step.Samples[lo:hi])
	}
}

// Forwarded is called after a micro-batch's forward pass, and accumulates the batch statistics that the model
// observed, such as those of batch normalization. If the pass computed the loss (scored), Forwarded also counts the
// targets that the loss ignored. It implements pipeline.Step.
func (x *stepper) Forwarded(micro int, scored bool) {
	if x.observer != nil {
		stats := x.reducer.Stats()
		for i, v := range x.observer.Observed() {
			stats[i] += v
		}
	}
	if lo, hi := x.samples(micro); scored && x.scores() {
		x.ignored.count[0] += int64(x.feed.IgnoredIn(0, hi-lo))
	}
}

// Reverse is called before a micro-batch's backward pass. It tells the lookups in row-sharded embedding tables, if
// any, which micro-batch the next gradients belong to. It implements pipeline.Step.
func (x *stepper) Reverse(micro int) {
	if x.lookups != nil {
		x.lookups.Reverse(micro)
	}
}

// gradient is the callback that Model.Backward calls with each finished gradient. It passes the gradient to
// Gradient, for the current micro-batch.
func (x *stepper) gradient(param int, grad []float32) { x.Gradient(param, grad, x.first, x.last) }

// Gradient checks one micro-batch's gradient of a parameter for NaN and infinity, and passes it to the gradient
// reducer. The arguments first and last mark the step's first and last contribution to that gradient. It implements
// pipeline.Step.
func (x *stepper) Gradient(param int, grad []float32, first, last bool) {
	known := x.nonFiniteCode != 0 || !x.reducer.OnHost(param) || x.finiteChecker != nil && x.finiteChecker.FiniteGradient()
	if !known && !kernels.Finite(grad) {
		x.nonFiniteCode = int64(param) + 2
	}
	if x.failed == nil {
		x.failed = x.reducer.Add(param, grad, first, last)
	}
}

// findNonFinite sets x.nonFiniteCode if a value that Gradient has not seen is NaN or infinite: a gradient on the GPU,
// the gradient of a row-sharded table, or the loss.
func (x *stepper) findNonFinite(loss float64) error {
	param, err := x.reducer.Inspect()
	switch {
	case param >= 0:
		x.nonFiniteCode = int64(param) + 2
	case x.nonFiniteCode != 0:
	case x.lookups != nil && x.lookups.NonFinite >= 0:
		x.nonFiniteCode = int64(x.st.store.Module().Params+x.lookups.NonFinite) + 2
	case math.IsNaN(loss) || math.IsInf(loss, 0):
		x.nonFiniteCode = 1
	}
	return err
}

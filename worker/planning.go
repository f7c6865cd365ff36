package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A describer is a Model that reports its sizes and timings without allocating its parameters.
type describer interface {
	Describe(r sizing.Request, d *sizing.Description) error
}

// planning holds the state of a process started by gorun plan. Such a process describes its State instead of
// training it.
type planning struct {
	dir     string      // holds the request and the description
	exit    func(error) // exits the process, because the code after training would save an untrained model
	request sizing.Request
	of      *State // nil until Run is called
}

// plan replaces training in a process that gorun plan started: it writes a description of st and exits. The batch
// size is known only once the training function calls Steps, so plan calls that function with a session that has no
// model.
func (p *process) plan(ctx context.Context, st *State, train func(context.Context, *Session) error) error {
	m := p.planning
	m.of = st
	text, err := os.ReadFile(filepath.Join(m.dir, sizing.RequestFile))
	if err == nil {
		err = json.Unmarshal(text, &m.request)
	}
	_, describes := st.Model.(describer)
	switch {
	case err != nil:
	case !describes || st.Optimizer == nil:
		err = errors.New("only a State with an Optimizer and a Model from model.Of or graph.New can be planned")
	case m.request.Batch > 0:
		err = m.write(Sampler{Batch: m.request.Batch})
	default:
		err = errors.New("the batch is not known, because the program did not get to Session.Steps without its model: set it with --batch")
		if cause := p.run(ctx, &State{}, train); cause != nil {
			err = fmt.Errorf("%w (it failed with: %w)", err, cause)
		}
	}
	m.exit(err)
	return err
}

// write writes the description file for gorun plan. It describes the State as it would be trained on the batches of
// sampler p.
func (m *planning) write(p Sampler) error {
	if p.Batch < 1 {
		return p.check()
	}
	d, err := m.of.description(m.request, p)
	if err != nil {
		return err
	}
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(m.dir, sizing.DescriptionFile), text, 0o600)
}

// description returns the sizes, timings and parallelism settings of st, as input for package sizing. The model
// must be a describer.
func (st *State) description(r sizing.Request, p Sampler) (*sizing.Description, error) {
	d := &sizing.Description{Batch: p.Batch, ScaleBatch: p.ScaleBatch, Schedule: st.Pipeline, SecondCopy: st.SecondCopy, BucketBytes: st.BucketBytes}
	d.Own = sizing.Division{
		Split: max(st.Split, 1), Stages: max(st.Stages, 1), Accumulate: st.Accumulate,
		Recompute: st.Recompute, ShardOptimizer: st.ShardOptimizer, ShardParameters: st.ShardParameters, ShareState: st.ShareState,
	}
	if err := cmp.Or(st.checkDivision(), checkWire(st.Wire)); err != nil {
		return nil, err
	}
	if st.Wire != 0 {
		const elements = 1 << 20 // a whole number of blocks
		d.WireBytes = float64(st.Wire.Bytes(elements)) / elements
	}
	if m, ok := st.Model.(HasEmbeddingTables); ok {
		for _, t := range m.DividedTables() {
			d.Tables += float64(t.Rows) * float64(t.Width)
		}
	}
	st.describeSupport(d)
	for _, copied := range []bool{st.Average > 0, st.Validation.KeepBest} {
		if copied {
			d.Copies++
		}
	}
	if err := st.describeOptimizer(d, r.Busy > 0); err != nil {
		return nil, err
	}
	return d, st.Model.(describer).Describe(r, d)
}

// describeSupport records which kinds of parallelism the model and the optimizer support.
func (st *State) describeSupport(d *sizing.Description) {
	_, d.Divisible = st.Optimizer.(ShardableOptimizer)
	_, d.NormBased = st.Optimizer.(NormBasedOptimizer)
	_, d.ShardableModel = st.Model.(ShardableModel)
	_, model := st.Model.(Relocatable)
	_, optimizer := st.Optimizer.(interface {
		Relocatable
		DeviceOptimizer
	})
	d.Shareable = segment.Supported && model && optimizer
}

// Default times of an optimizer update and of a vector addition, in nanoseconds per element. They are used if the
// speeds are not measured.
const (
	usualUpdate = 1.5
	usualAdd    = 0.5
)

// describeOptimizer runs the optimizer on one matrix to find the size of its state. If timed is set, it also
// measures the optimizer's speed.
//
// It uses a fresh copy of a ShardableOptimizer. Any other optimizer cannot be copied, so it is run only if timed is
// set, in which case no training follows.
func (st *State) describeOptimizer(d *sizing.Description, timed bool) error {
	d.UpdateNS, d.AddNS = usualUpdate, usualAdd
	o, side := st.Optimizer, 32
	if settings, ok := o.(ShardableOptimizer); ok {
		o = settings.Another()
	} else if !timed {
		return nil
	}
	if timed {
		side = 1024
	}
	shape := []int{side, side}
	if tensor.MatricesOf(o) != nil { // Muon updates a vector with AdamW, which needs as much memory as a matrix's update
		shape = []int{side * side}
	}
	matrix := func() []Tensor {
		return []Tensor{{Name: "weight", Shape: shape, Data: kernels.Of(slices.Repeat([]float32{0.01}, side*side))}}
	}
	params, grads := matrix(), matrix()
	kept, err := o.Init(params)
	if err != nil {
		return fmt.Errorf("optimizer: %w", err)
	}
	d.Moments = float64(bytesIn(kept)/4/int64(side)) / float64(side)
	if !timed { // without its counters
		return nil
	}
	each := func(work func()) float64 {
		var times [5]time.Duration
		for i := range times {
			began := time.Now()
			work()
			times[i] = time.Since(began)
		}
		slices.Sort(times[:])
		return float64(max(times[1], 1)) / float64(side*side)
	}
	d.UpdateNS = each(func() { err = cmp.Or(err, o.Step(1e-3, params, grads)) })
	d.AddNS = each(func() { kernels.Add(kernels.As[float32](params[0].Data), kernels.As[float32](grads[0].Data)) })
	return err
}

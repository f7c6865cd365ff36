package dist

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Solver is a gorgonia solver that averages gradients over all ranks before it applies them. It implements
// G.Solver.
type Solver struct {
	job     *Job
	solver  G.Solver
	inside  *inside.Solver // nil for a custom solver
	rate    float64        // the learning rate that the solver was created with
	number  int            // the index in state.solvers
	weights []*variable
	buffer  buffer
}

// Solver wraps solver so that it averages gradients across ranks. learnables must be G.Nodes or []G.ValueGrad, with
// element type float32 or float64. When the next loop starts, all ranks receive rank 0's weights.
//
// A job can have several solvers. Create them outside the loop, in the same order on all ranks. A solver for
// exactly the same learnables as an earlier one replaces it.
func (j *Job) Solver(solver G.Solver, learnables any) *Solver {
	if j.loop != nil {
		j.refuse("job.Solver was called inside a loop over job.Batches: call it before the loop")
	}
	switch learnables.(type) {
	case G.Nodes, []*G.Node, []G.ValueGrad, G.ValueGrad:
	default:
		j.refuse("job.Solver: the learnables are a %T: want G.Nodes or []G.ValueGrad", learnables)
	}
	weights, err := j.state.register(learnables)
	switch {
	case err != nil:
		j.refuse("job.Solver: %v", err)
	case solver == nil || len(weights) == 0:
		j.refuse("job.Solver needs a solver and at least one learnable")
	}
	s := &Solver{job: j, solver: solver, weights: weights}
	s.inside, err = inside.OpenSolver(solver)
	switch {
	case errors.Is(err, inside.ErrUnknownSolver):
		j.note("note: %v: if it has state, such as moments, pass that to job.Keep, or a restart loses it", err)
	case err != nil:
		j.refuse("job.Solver: %v", err)
	default:
		s.rate = *s.inside.Rate
	}
	if _, ok := solver.(*G.AdamW); ok {
		j.note("note: gorgonia's AdamW does not change the weights, so gorun applies AdamW's update itself")
	}
	s.number = slices.IndexFunc(j.state.solvers, func(earlier *Solver) bool { return slices.Equal(earlier.weights, weights) })
	if s.number < 0 {
		s.number = len(j.state.solvers)
		j.state.solvers = append(j.state.solvers, nil)
	}
	j.state.solvers[s.number] = s
	return s
}

// Set changes options of the wrapped gorgonia solver, for example its learning rate. Use it instead of applying an
// option directly, as in G.WithLearnRate(rate)(s), because gorgonia's options ignore solver types other than its
// own.
func (s *Solver) Set(options ...G.SolverOpt) {
	for _, option := range options {
		option(s.solver)
	}
}

// Step averages the gradients of model over all ranks, applies them and zeroes them. All ranks must call the same
// solvers in the same order, inside a loop over Batches. If the program rebuilds its graph, model may hold the new
// nodes, provided that they are bound to the same tensors as the original ones.
//
// A learnable that has no gradient on a rank counts as having a zero gradient there. If a rank is lost, Step
// leaves the weights as they are, and the loop repeats the step. Step always returns nil: an error ends the job.
func (s *Solver) Step(model []G.ValueGrad) error {
	j := s.job
	switch {
	case j.closed:
		panic("dist: solver.Step was called after job.Close")
	case j.loop == nil:
		j.refuse("solver.Step was called outside a loop over job.Batches: move it into the loop")
	case j.state.solvers[s.number] != s:
		j.refuse("solver.Step was called on a solver that a later job.Solver for the same learnables has replaced: use the later one")
	}
	grads, complete := s.gradients(model)
	l := j.loop
	if l.pass.trial {
		l.pass.observe(&j.state, model, grads)
	}
	if l.pass.trial || !l.average(s, model, grads) {
		for _, grad := range grads {
			clear(grad.Bytes)
		}
		return nil
	}
	began := time.Now()
	step := s.solver.Step
	if s.inside != nil {
		step = s.inside.Step
	}
	if err := step(complete); err != nil { // some weights may have been updated, so the step must not reach a snapshot
		j.refuse("solver.Step: gorgonia's %T failed: %v", s.solver, err)
	}
	l.pass.outcome.Optimizer += time.Since(began)
	return nil
}

// gradients returns the memory of model's gradients, and a copy of model in which each missing gradient is zero. A
// gradient is missing if this process has never computed it, which may be the case only on a replacement rank.
func (s *Solver) gradients(model []G.ValueGrad) (grads []kernels.Vector, complete []G.ValueGrad) {
	st := &s.job.state
	st.refresh()
	grads, complete = make([]kernels.Vector, len(model)), slices.Clone(model)
	missing := 0
	for i, w := range model {
		data := vector(w.Value())
		usual := i < len(s.weights) && s.weights[i].is(data)
		if !usual && st.find(data) == nil {
			s.job.refuse("solver.Step: %s was not given to job.Solver: pass all learnables to it, "+
				"and bind the nodes of a rebuilt graph to the same tensors with G.WithValue", describe(w, i))
		}
		grad, err := w.Grad()
		if err != nil || vector(grad).Len() == 0 {
			missing++
			grad = G.ZeroValue(valueOf(worker.Tensor{Shape: shapeOf(w.Value().Shape(), data), Data: data}))
			complete[i] = withGradient{w, grad}
		}
		grads[i] = vector(grad)
	}
	if missing == len(model) {
		s.job.refuse("solver.Step: no learnable has a gradient: call G.Grad, and run the machine before solver.Step")
	}
	return grads, complete
}

// withGradient wraps a learnable to give it a substitute gradient, such as zeros where it has none.
type withGradient struct {
	G.Valuer
	gradient G.Value
}

func (w withGradient) Grad() (G.Value, error) { return w.gradient, nil }

// tensors returns the solver's state: its counters, then the moments of each parameter.
func (s *Solver) tensors() []worker.Tensor {
	if s.inside == nil {
		return nil
	}
	counters := []float64{*s.inside.Rate, s.rate, 0}
	if s.inside.Counter != nil {
		counters[2] = float64(*s.inside.Counter)
	}
	all := []worker.Tensor{{Name: s.countersName(), Shape: []int{len(counters)}, Data: kernels.Of(counters)}}
	for i := range s.inside.Params() {
		for k := range s.inside.Moments {
			moment := s.inside.Moment(i, k)
			all = append(all, worker.Tensor{Name: s.momentName(i, k), Shape: shapeOf(moment.Shape(), vector(moment)), Data: vector(moment)})
		}
	}
	return all
}

// countersName returns the name of the snapshot tensor that holds the solver's learning rates and step count. The
// name includes the solver's type, so that a job cannot resume with another kind of solver.
func (s *Solver) countersName() string {
	return fmt.Sprintf("%s%d.%s", solverPrefix, s.number, reflect.TypeOf(s.solver).Elem().Name())
}

func (s *Solver) momentName(param, k int) string {
	return fmt.Sprintf("%s%d.moment%d.%d", solverPrefix, s.number, k+1, param)
}

// load sets the solver's state from a snapshot's tensors, and deletes those from the map.
func (s *Solver) load(tensors map[string]worker.Tensor) error {
	if s.inside == nil {
		return nil
	}
	t, ok := tensors[s.countersName()]
	if !ok || t.Data.Type != kernels.Float64 || t.Data.Len() != 3 {
		return fmt.Errorf("this process has a %T as solver %d, but the job does not", s.solver, s.number+1)
	}
	delete(tensors, t.Name)
	counters := kernels.As[float64](t.Data)
	*s.inside.Rate = counters[0]
	if initial := counters[1]; initial != s.rate { // the job was resumed with another learning rate
		*s.inside.Rate = s.rate
		if initial != 0 {
			*s.inside.Rate *= counters[0] / initial
		}
	}
	if s.inside.Counter != nil {
		*s.inside.Counter = int(counters[2])
	}
	var moments []G.Value
	for s.inside.Moments > 0 {
		t, ok := tensors[s.momentName(len(moments)/s.inside.Moments, len(moments)%s.inside.Moments)]
		if !ok {
			break
		}
		delete(tensors, t.Name)
		moments = append(moments, valueOf(t))
	}
	s.inside.Allocate(len(moments) / max(s.inside.Moments, 1))
	for i := range s.inside.Params() * s.inside.Moments {
		s.inside.SetMoment(i/s.inside.Moments, i%s.inside.Moments, moments[i])
	}
	return nil
}

// valueOf returns a copy of a float32 or float64 tensor as a gorgonia value.
func valueOf(t worker.Tensor) G.Value {
	var v G.Value
	switch narrow, scalar := t.Data.Type == kernels.Float32, len(t.Shape) == 0; {
	case narrow && scalar:
		v = G.NewF32(0)
	case scalar:
		v = G.NewF64(0)
	case narrow:
		v = tensor.New(tensor.Of(tensor.Float32), tensor.WithShape(t.Shape...))
	default:
		v = tensor.New(tensor.Of(tensor.Float64), tensor.WithShape(t.Shape...))
	}
	copy(vector(v).Bytes, t.Data.Bytes)
	return v
}

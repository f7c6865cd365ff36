package dist

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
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
	order   []string // the weights' names, in the order of the solver's moments; nil before the first step
	listed  solverTensors
	scratch stepScratch
	layout  *bucketLayout // of the last call, if its all-reduce could overlap
	onGPU   bool          // the log has said so
}

// stepScratch holds the slices that each call of Solver.Step reuses.
type stepScratch struct {
	params, sorted, ordered []parameter // in the order of the call, of the names, and of the moments
	grads                   []kernels.Vector
	model                   []G.ValueGrad
}

// Solver wraps solver so that it averages gradients across ranks. learnables must be G.Nodes or []G.ValueGrad, with
// element type float32 or float64. When the next loop starts, all ranks receive rank 0's weights.
//
// Weights are matched across ranks by name. learnables may be nil if a library creates them later. They are then
// taken from the first Step, and must be passed to Keep beforehand if that is in a loop over Batches.
//
// A job can have several solvers. Create them outside the loop, in the same order on all ranks. A solver for
// exactly the same learnables as an earlier one replaces it.
func (j *Job) Solver(solver G.Solver, learnables any) *Solver {
	if j.loop != nil {
		j.refuse("job.Solver was called inside a loop over job.Batches: call it before the loop")
	}
	var weights []*variable
	var err error
	switch learnables.(type) {
	case nil:
	case G.Nodes, []*G.Node, []G.ValueGrad, G.ValueGrad:
		weights, err = j.state.register(learnables)
	default:
		j.refuse("job.Solver: the learnables are a %T: want G.Nodes or []G.ValueGrad", learnables)
	}
	switch {
	case err != nil:
		j.refuse("job.Solver: %v", err)
	case solver == nil || len(weights) == 0 && learnables != nil:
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
		s.rate, s.inside.Accelerator = *s.inside.Rate, &j.state.resident
	}
	if _, ok := solver.(*G.AdamW); ok {
		j.note("note: gorgonia's AdamW does not change the weights, so gorun applies AdamW's update itself")
	}
	sorted := func(s *Solver) []*variable { return slices.SortedFunc(slices.Values(s.weights), compareNames) }
	s.number = slices.IndexFunc(j.state.solvers, func(earlier *Solver) bool { return weights != nil && slices.Equal(sorted(earlier), sorted(s)) })
	if s.number < 0 {
		s.number = len(j.state.solvers)
		j.state.solvers = append(j.state.solvers, nil)
	}
	j.state.solvers[s.number] = s
	j.checkGPU(j.state.resident.Trim()) // frees what earlier solvers no longer need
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
// solvers in the same order. If the program rebuilds its graph, model may hold the new nodes, provided that they are
// bound to the same tensors as the original ones.
//
// Outside a loop over Batches or Shard, for example in a library's own training loop, each call is a step. The
// program must then give each rank different data and the same number of batches. Such a job declines to be resized,
// and a replacement rank or a resumed job recomputes the gradients of all earlier steps to catch up.
//
// A learnable that has no gradient on a rank counts as having a zero gradient there. Step always returns nil: an
// error ends the job.
func (s *Solver) Step(model []G.ValueGrad) error {
	j := s.job
	j.checkCollective("solver.Step")
	if j.state.solvers[s.number] != s {
		j.refuse("solver.Step was called on a solver that a later job.Solver for the same learnables has replaced: use the later one")
	}
	if s.weights == nil && j.loop == nil {
		var err error
		if s.weights, err = j.state.register(model); err != nil {
			j.refuse("solver.Step: %v", err)
		}
	}
	params := s.parameters(model)
	switch l := j.loop; {
	case l == nil:
		s.stepImplicit(params)
	case !l.pass.repeated:
		s.update(params)
	case l.pass.trial:
		l.pass.observe(&j.state, params)
		fallthrough
	default:
		j.link.read(func(session) { j.snapshot.redoUpdates(params) })
		clearGradients(params)
	}
	recycleMachines(params)
	return nil
}

// parameter is a learnable in a call of Step.
type parameter struct {
	*variable
	learnable G.ValueGrad
	grad      kernels.Vector
}

func clearGradients(params []parameter) {
	for _, p := range params {
		clear(p.grad.Bytes)
	}
}

// parameters looks up the variables and gradients of model. A gradient that this process has never computed, which
// may be the case only on a replacement rank, is zero. The result is valid until the next call.
func (s *Solver) parameters(model []G.ValueGrad) []parameter {
	st := &s.job.state
	st.refresh()
	s.scratch.params = resize(s.scratch.params, len(model))
	params, missing := s.scratch.params, 0
	for i, w := range model {
		p, data := parameter{learnable: w}, vector(w.Value())
		if i < len(s.weights) && s.weights[i].is(data) {
			p.variable = s.weights[i]
		} else if p.variable = st.find(data); p.variable == nil {
			s.job.refuse("solver.Step: %s was not given to job.Solver: pass all learnables to it or to job.Keep, "+
				"and bind the nodes of a rebuilt graph to the same tensors with G.WithValue", describe(w, i))
		}
		grad, err := w.Grad()
		if err != nil || vector(grad).Len() == 0 {
			missing++
			grad = G.ZeroValue(valueOf(worker.Tensor{Shape: shapeOf(w.Value().Shape(), data), Data: data}))
			p.learnable = withGradient{w, grad}
		}
		p.grad = vector(grad)
		params[i] = p
	}
	if missing == len(model) {
		s.job.refuse("solver.Step: no learnable has a gradient: call G.Grad, and run the machine before solver.Step")
	}
	return params
}

// update averages the gradients of params over all ranks, and applies them if they are finite.
func (s *Solver) update(params []parameter) {
	s.job.checkUnusedGPU(params)
	l := s.job.loop
	s.scratch.sorted = append(s.scratch.sorted[:0], params...)
	sorted := s.scratch.sorted
	slices.SortStableFunc(sorted, func(a, b parameter) int { return compareNames(a.variable, b.variable) })
	if !l.average(s, sorted) {
		clearGradients(params)
		return
	}
	began := time.Now()
	s.placeWeights(params)
	step := s.solver.Step
	if s.inside != nil {
		step, params = s.inside.Step, s.inMomentOrder(params, sorted)
	}
	s.scratch.model = resize(s.scratch.model, len(params))
	model := s.scratch.model
	for i, p := range params {
		model[i] = p.learnable
	}
	if err := step(model); err != nil { // some weights may have been updated, so the step must not reach a snapshot
		s.job.checkGPU(s.job.state.resident.Err())
		s.job.refuse("solver.Step: gorgonia's %T failed: %v", s.solver, err)
	}
	l.pass.outcome.Optimizer += time.Since(began)
}

// inMomentOrder returns params in the order of the solver's moments, which gorgonia matches by position. sorted is
// params in order of name. If params are other weights than in the first step, they keep their order.
func (s *Solver) inMomentOrder(params, sorted []parameter) []parameter {
	if s.inside.Moments == 0 {
		return params
	}
	if s.order == nil {
		first := params // a checkpoint may have moments without their order
		if s.job.size > 1 && s.inside.Params() == 0 && (s.weights == nil || len(params) == len(s.weights)) {
			first = sorted
		}
		for _, p := range first {
			s.order = append(s.order, p.Name)
		}
	}
	s.scratch.ordered = resize(s.scratch.ordered, len(s.order))
	ordered := s.scratch.ordered
	for i, name := range s.order {
		k, found := slices.BinarySearchFunc(sorted, name, func(p parameter, name string) int { return strings.Compare(p.Name, name) })
		if !found || len(params) != len(s.order) {
			return params
		}
		ordered[i] = sorted[k]
	}
	return ordered
}

// withGradient wraps a learnable to give it a substitute gradient, such as zeros where it has none.
type withGradient struct {
	G.Valuer
	gradient G.Value
}

func (w withGradient) Grad() (G.Value, error) { return w.gradient, nil }

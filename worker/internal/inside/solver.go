package inside

import (
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	G "gorgonia.org/gorgonia"

	"github.com/gorun-ml/gorun/worker/internal/fused"
)

// ErrUnknownSolver is returned for a solver that is not one of gorgonia's.
var ErrUnknownSolver = errors.New("is not one of gorgonia's solvers")

// Solver is a gorgonia solver whose state can be read and written.
type Solver struct {
	// Rate is the learning rate.
	Rate *float64
	// Counter counts the steps. It is nil if the solver does not count them.
	Counter *int
	// Moments is the number of tensors that the solver keeps for each parameter: 0, 1 or 2.
	Moments int
	// Accelerator, if set, may apply the updates. Moment then returns stale values until it has moved them to the host.
	Accelerator Accelerator

	solver G.Solver
	fields reflect.Value
	cache  reflect.Value // a []*struct{ Value, d G.Value } with an entry for each parameter; invalid without moments
	adamW  *adamW
	rule   fused.Rule // 0 if the solver has no kernel
}

// stateFields names the fields that hold a solver's state, and the rule that updates it.
type stateFields struct {
	rate, counter, cache string
	moments              int
	rule                 fused.Rule
}

var solvers = map[reflect.Type]stateFields{
	reflect.TypeFor[*G.VanillaSolver]():         {rate: "eta", rule: fused.Vanilla},
	reflect.TypeFor[*G.Momentum]():              {rate: "eta", cache: "cache", moments: 1, rule: fused.Momentum},
	reflect.TypeFor[*G.RMSPropSolver]():         {rate: "eta", cache: "cache", moments: 1, rule: fused.RMSProp},
	reflect.TypeFor[*G.AdaGradSolver]():         {rate: "eta", cache: "cache", moments: 1, rule: fused.AdaGrad},
	reflect.TypeFor[*G.AdamSolver]():            {rate: "eta", cache: "cache", moments: 2, counter: "iter", rule: fused.Adam},
	reflect.TypeFor[*G.BarzilaiBorweinSolver](): {rate: "eta", cache: "prevDV", moments: 2},
	reflect.TypeFor[*G.AdamW]():                 {rate: "η", moments: 2}, // the rest is in adamW
}

// OpenSolver returns a Solver that gives access to the unexported learning rate, step counter and moments of s. The
// error wraps ErrUnknownSolver if s is not one of gorgonia's solvers.
func OpenSolver(s G.Solver) (*Solver, error) {
	names, ok := solvers[reflect.TypeOf(s)]
	if !ok || reflect.ValueOf(s).IsNil() {
		return nil, fmt.Errorf("solver %T %w", s, ErrUnknownSolver)
	}
	opened := &Solver{Moments: names.moments, rule: names.rule, solver: s, fields: reflect.ValueOf(s).Elem()}
	rate, err := field(opened.fields, names.rate, reflect.TypeFor[float64]())
	if err != nil {
		return nil, err
	}
	opened.Rate = rate.Addr().Interface().(*float64)
	if names.counter != "" {
		counter, err := field(opened.fields, names.counter, reflect.TypeFor[int]())
		if err != nil {
			return nil, err
		}
		opened.Counter = counter.Addr().Interface().(*int)
	}
	if names.cache != "" {
		if opened.cache, err = field(opened.fields, names.cache, nil); err != nil {
			return nil, err
		}
		if err := checkCache(opened.cache.Type()); err != nil {
			return nil, err
		}
	}
	if _, ok := s.(*G.AdamW); ok {
		opened.adamW = &adamW{}
		opened.Counter, opened.cache = &opened.adamW.steps, reflect.ValueOf(&opened.adamW.moments).Elem()
	}
	return opened, nil
}

// checkCache checks that t is []*struct{ Value, d G.Value }.
func checkCache(t reflect.Type) error {
	value := reflect.TypeFor[G.Value]()
	if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Pointer {
		pair := t.Elem().Elem()
		if pair.Kind() == reflect.Struct && pair.NumField() == 2 && pair.Field(0).Type == value && pair.Field(1).Type == value {
			return nil
		}
	}
	return fmt.Errorf("a solver's cache is a %v, not a list of pairs: gorgonia's version is not the one that gorun requires", t)
}

// Step applies the gradients of model, and zeroes them. The results are gorgonia's, except for AdamW.
// Vanilla, Momentum, RMSProp, AdaGrad and Adam run as fused kernels, which don't allocate after the first step.
func (s *Solver) Step(model []G.ValueGrad) error {
	if s.adamW != nil {
		return s.adamW.step(s, model)
	}
	if s.rule != 0 {
		return s.stepFused(model)
	}
	return s.solver.Step(model)
}

// Option returns the value of the gorgonia solver's floating-point field with the given name, or 0 if there is no
// such field.
func (s *Solver) Option(name string) float64 {
	if f := s.fields.FieldByName(name); f.CanFloat() {
		return f.Float()
	}
	return 0
}

// Uses reports whether the gorgonia solver has a boolean field with the given name that is true.
func (s *Solver) Uses(name string) bool {
	f := s.fields.FieldByName(name)
	return f.Kind() == reflect.Bool && f.Bool()
}

// Params returns the number of parameters that the solver has moments for. It is 0 before the first step.
func (s *Solver) Params() int {
	if s.Moments == 0 {
		return 0
	}
	return s.cache.Len()
}

// Allocate discards the moments and makes room for those of n parameters, which SetMoment must then set.
// With n = 0 the solver makes its moments in the next step.
func (s *Solver) Allocate(n int) {
	if s.Moments == 0 {
		return
	}
	if n == 0 {
		s.cache.SetZero()
		return
	}
	s.cache.Set(reflect.MakeSlice(s.cache.Type(), n, n))
	for i := range n {
		s.cache.Index(i).Set(reflect.New(s.cache.Type().Elem().Elem()))
	}
}

// Moment returns moment k of a parameter. Some solvers replace it in every step.
func (s *Solver) Moment(param, k int) G.Value { return *s.slot(param, k) }

// SetMoment sets moment k of a parameter.
func (s *Solver) SetMoment(param, k int, v G.Value) { *s.slot(param, k) = v }

func (s *Solver) slot(param, k int) *G.Value {
	f := s.cache.Index(param).Elem().Field(k)
	return (*G.Value)(unsafe.Pointer(f.UnsafeAddr()))
}

package dist

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// solverTensors caches the tensors of a solver's state, so that a step formats no names.
type solverTensors struct {
	counters, order worker.Tensor
	moments         []worker.Tensor
}

// appendTensors appends the solver's state: its counters, the moments of each parameter, and their order. The tensors
// are valid until the next call.
func (s *Solver) appendTensors(all []worker.Tensor) []worker.Tensor {
	if s.inside == nil {
		return all
	}
	all = append(all, s.countersTensor())
	all = append(all, s.momentTensors()...)
	if s.order == nil {
		return all
	}
	if s.listed.order.Name == "" {
		s.listed.order = bytesTensor(s.orderName(), []byte(strings.Join(s.order, "\x00")))
	}
	return append(all, s.listed.order)
}

func (s *Solver) countersTensor() worker.Tensor {
	t := &s.listed.counters
	if t.Name == "" {
		*t = worker.Tensor{Name: s.countersName(), Shape: []int{3}, Data: kernels.Of(make([]float64, 3))}
	}
	counters := kernels.As[float64](t.Data)
	counters[0], counters[1] = *s.inside.Rate, s.rate
	if s.inside.Counter != nil {
		counters[2] = float64(*s.inside.Counter)
	}
	return *t
}

func (s *Solver) momentTensors() []worker.Tensor {
	s.listed.moments = resize(s.listed.moments, s.inside.Params()*s.inside.Moments)
	for i := range s.listed.moments {
		param, k := i/s.inside.Moments, i%s.inside.Moments
		t, moment := &s.listed.moments[i], s.inside.Moment(param, k)
		t.Data = vector(moment)
		if t.Name == "" || !slices.Equal(t.Shape, moment.Shape()) {
			t.Name, t.Shape = s.momentName(param, k), shapeOf(moment.Shape(), t.Data)
		}
	}
	return s.listed.moments
}

func (s *Solver) orderName() string { return fmt.Sprintf("%s%d.order", solverPrefix, s.number) }

// countersName returns the name of the snapshot tensor that holds the solver's learning rates and step count. The
// name includes the solver's type, so that a job cannot resume with another kind of solver.
func (s *Solver) countersName() string {
	return fmt.Sprintf("%s%d.%s", solverPrefix, s.number, reflect.TypeOf(s.solver).Elem().Name())
}

func (s *Solver) momentName(param, k int) string {
	return fmt.Sprintf("%s%d.moment%d.%d", solverPrefix, s.number, k+1, param)
}

// load sets the solver's state from a snapshot's tensors, and deletes those from the map. If the snapshot is
// from another run (resumed), its learning rate is scaled by the ratio of the two runs' initial rates.
func (s *Solver) load(tensors map[string]worker.Tensor, resumed bool) error {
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
	if initial := counters[1]; !resumed {
		s.rate = initial
	} else if initial != s.rate {
		*s.inside.Rate = s.rate
		if initial != 0 {
			*s.inside.Rate *= counters[0] / initial
		}
	}
	if s.inside.Counter != nil {
		*s.inside.Counter = int(counters[2])
	}
	s.order, s.listed = nil, solverTensors{}
	if t, ok := tensors[s.orderName()]; ok {
		s.order = strings.Split(string(t.Data.Bytes), "\x00")
		delete(tensors, t.Name)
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

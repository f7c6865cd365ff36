package optimizer

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// memory is the state that all optimizers have: their moments, their step count, and which parameters are excluded
// from weight decay.
type memory struct {
	name     string // the optimizer's name, for errors
	sizes    []int  // number of elements in each parameter
	excluded []bool
	moments  [2][][]float32 // indexed by moment, then by parameter
	steps    []int64        // the step counter, as a one-element tensor
	unit     optim.Unit
}

// create allocates an optimizer's state and returns it as tensors: a step counter, and one moment per given name
// for each parameter.
func (m *memory) create(name string, params []worker.Tensor, exclude func(worker.Tensor) bool, moments ...string) ([]worker.Tensor, error) {
	if m.steps != nil {
		return nil, fmt.Errorf("%s: Init was called twice: every worker.State needs an optimizer of its own", name)
	}
	m.name, m.steps = name, make([]int64, 1)
	if m.unit == nil {
		m.unit = new(optim.Processor)
	}
	state := []worker.Tensor{{Name: "step", Shape: []int{1}, Data: kernels.Of(m.steps)}}
	for _, p := range params {
		if p.Data.Type != kernels.Float32 {
			return nil, fmt.Errorf("%s: parameter %s is %v, only float32 can be trained", name, p.Name, p.Data.Type)
		}
		m.sizes = append(m.sizes, p.Data.Len())
		m.excluded = append(m.excluded, exclude != nil && exclude(p))
		for i, moment := range moments {
			data := make([]float32, p.Data.Len())
			m.moments[i] = append(m.moments[i], data)
			state = append(state, worker.Tensor{Name: moment + "." + p.Name, Shape: p.Shape, Data: kernels.Of(data)})
		}
	}
	return state, nil
}

// another returns empty optimizer state whose updates run on the same device as m's.
func (m *memory) another() memory { return memory{unit: m.unit} }

// RunOn makes later updates run on u, which is the CPU or a GPU. All state is in the tensors that Init returns, so
// the device may change between steps.
func (m *memory) RunOn(u optim.Unit) { m.unit = u }

// Relocate replaces the memory of each of the optimizer's moments with the slice that move returns for it.
func (m *memory) Relocate(move func([]float32) []float32) error {
	for _, moments := range m.moments {
		for i, x := range moments {
			moments[i] = move(x)
		}
	}
	return nil
}

// checkCounts returns an error unless Init has been called, and a step has arguments for n parameters.
func (m *memory) checkCounts(n int, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if m.steps == nil {
		return fmt.Errorf("optimizer: Step called before Init")
	}
	if len(params) != n || len(grads) != n {
		return fmt.Errorf("%s: a step with %d parameters and %d gradients after an Init with %d", m.name, len(params), len(grads), n)
	}
	if rows != nil && len(rows) != n {
		return fmt.Errorf("%s: a step with %d sparse gradients or nil after an Init with %d parameters", m.name, len(rows), n)
	}
	return nil
}

// begin validates a step's arguments and counts the step.
func (m *memory) begin(params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := m.checkCounts(len(m.sizes), params, grads, rows); err != nil {
		return err
	}
	for i, n := range m.sizes {
		if lazy(i, rows) {
			if w := rows[i].Width; params[i].Data.Len() != n || w < 1 || n%w != 0 {
				return fmt.Errorf("%s: %s has %d elements and rows of %d in its gradient, Init was given %d", m.name, params[i].Name, params[i].Data.Len(), w, n)
			}
			continue
		}
		if params[i].Data.Len() != n || grads[i].Data.Len() != n {
			return fmt.Errorf("%s: %s has %d elements and its gradient %d, Init was given %d", m.name, params[i].Name, params[i].Data.Len(), grads[i].Data.Len(), n)
		}
	}
	m.steps[0]++
	return nil
}

// decay returns the weight decay for the parameter with the given index: 0 if it is excluded, and decay otherwise.
func (m *memory) decay(param int, decay float64) float64 {
	if m.excluded[param] {
		return 0
	}
	return decay
}

func floats(t worker.Tensor) []float32 { return kernels.As[float32](t.Data) }

// or returns x, or standard if x is zero.
func or(x, standard float64) float64 {
	if x == 0 {
		return standard
	}
	return x
}

// bound is a hyperparameter's name and value, with its upper limit. The value must not be negative.
type bound struct {
	field string
	value float64
	below float64 // exclusive upper limit; 0 for none
}

// within returns an error if a hyperparameter is out of range.
func within(name string, bounds ...bound) error {
	for _, b := range bounds {
		if !(b.value >= 0) || b.below > 0 && !(b.value < b.below) {
			want := "a number that is not negative"
			if b.below > 0 {
				want = fmt.Sprintf("at least 0 and less than %v", b.below)
			}
			return worker.BadInput(fmt.Errorf("%s: %s is %v: want %s", name, b.field, b.value, want))
		}
	}
	return nil
}

// power returns base to an integer power. math.Pow may differ in the last bit between CPUs.
func power(base float64, exponent int64) float64 {
	result := 1.0
	for ; exponent > 0; exponent /= 2 {
		if exponent%2 == 1 {
			result *= base
		}
		base *= base
	}
	return result
}

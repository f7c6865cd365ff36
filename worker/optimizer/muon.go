package optimizer

import (
	"cmp"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Muon updates the weight matrices of hidden layers with orthogonalized momentum (Jordan et al. 2024), and all other
// parameters with AdamW. It corresponds to a torch.optim.Muon and a torch.optim.AdamW that divide a model's parameters
// between them. The zero value can replace AdamW at the same learning rate.
//
// It differs from torch.optim.Muon in these ways:
//   - The Newton-Schulz iterations use float32 instead of bfloat16. On a GPU, they follow State.TF32 and
//     State.BFloat16.
//   - The default rate adjustment is MatchRMSAdamW instead of Original, so that one rate suits all parameters.
//   - It accepts convolution filters, as matrices with one row per filter.
//
// The ranks of a job divide the Newton-Schulz iterations among them.
type Muon struct {
	Momentum     float64    // 0 means 0.95
	NoNesterov   bool       // PyTorch's nesterov=False
	WeightDecay  float64    // decoupled, for the hidden matrices; 0 means 0.1
	Steps        int        // Newton-Schulz iterations; 0 means 5
	Coefficients [3]float64 // of the iterations; all 0 means 3.4445, -4.775 and 2.0315
	Epsilon      float64    // lower bound on the norm by which a matrix is divided; 0 means 1e-7
	AdjustRate   RateAdjustment
	// Exclude selects parameters that get no weight decay. It is also the default for AdamW.Exclude. It may be nil.
	Exclude func(p worker.Tensor) bool

	// Hidden selects the hidden matrices. It is called with the name and the full shape of each parameter that has
	// two or more dimensions and a dense gradient. If it is nil, Muon selects the weights of all linear, recurrent
	// and convolutional layers except the output layers, and no embeddings.
	//
	// That default needs a model from package model or graph. For any other model Hidden must be set, and the
	// matrices are taken to be out × in, as in PyTorch.
	Hidden func(p worker.Tensor) bool

	// AdamW holds the settings for all other parameters.
	AdamW AdamW
	// AdamWRate is their learning rate, as a multiple of the State's. 0 means 1.
	AdamWRate float64

	memory
	matrices       []*tensor.Matrix // by parameter; nil for those of AdamW
	slots          []int            // by parameter: its position in hidden or in others
	hidden, others group
	directions     [][]float32 // by position in hidden
	ready          bool        // directions are final for the next step
	iterations     newtonSchulz
	gpuScratch     []float32 // only its GPU copy is used
}

// A RateAdjustment scales Muon's learning rate for each matrix by the matrix's shape. It is PyTorch's adjust_lr_fn.
// Fan-in and fan-out are those of the layer, whether its weight is stored as in × out or as out × in.
type RateAdjustment int

// The rate adjustments, with the factors by which they multiply the rate.
const (
	MatchRMSAdamW     RateAdjustment = iota // 0.2·√max(fan-out, fan-in), for AdamW's rates (Liu et al. 2025)
	Original                                // √max(1, fan-out/fan-in), for rates near 0.02
	SpectralUnclamped                       // √(fan-out/fan-in)
)

// factor returns the factor by which a multiplies the learning rate for a weight matrix with the shape of m.
func (a RateAdjustment) factor(m *tensor.Matrix) float64 {
	out, in := float64(m.Rows), float64(m.Cols)
	if m.InOut {
		out, in = in, out
	}
	switch a {
	case Original:
		return math.Sqrt(max(1, out/in))
	case SpectralUnclamped:
		return math.Sqrt(out / in)
	}
	return 0.2 * math.Sqrt(max(out, in))
}

const muonName = "optimizer.Muon"

// setDefaults fills in the defaults and validates the settings.
func (o *Muon) setDefaults() error {
	o.Momentum, o.WeightDecay, o.Epsilon, o.AdamWRate = or(o.Momentum, 0.95), or(o.WeightDecay, 0.1), or(o.Epsilon, 1e-7), or(o.AdamWRate, 1)
	o.Steps, o.Coefficients = cmp.Or(o.Steps, 5), cmp.Or(o.Coefficients, [3]float64{3.4445, -4.775, 2.0315})
	if o.AdamW.Exclude == nil {
		o.AdamW.Exclude = o.Exclude
	}
	switch sum := o.Coefficients[0] + o.Coefficients[1] + o.Coefficients[2]; {
	case o.AdjustRate < MatchRMSAdamW || o.AdjustRate > SpectralUnclamped:
		return worker.BadInput(fmt.Errorf("%s: AdjustRate is %d: want MatchRMSAdamW, Original or SpectralUnclamped", muonName, o.AdjustRate))
	case math.IsNaN(sum) || math.IsInf(sum, 0):
		return worker.BadInput(fmt.Errorf("%s: Coefficients are %v: want finite numbers", muonName, o.Coefficients))
	}
	return within(muonName, bound{"Momentum", o.Momentum, 1}, bound{"WeightDecay", o.WeightDecay, 0}, bound{"Steps", float64(o.Steps), 100},
		bound{"Epsilon", o.Epsilon, 0}, bound{"AdamWRate", o.AdamWRate, 0})
}

// Init allocates and returns the optimizer's state: AdamW's state, and a momentum buffer for each hidden matrix.
func (o *Muon) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	matrices := o.matrices
	for _, p := range params[min(len(matrices), len(params)):] { // all of them, unless a worker.State has selected the matrices
		m, err := o.Matrices().Select(p.Name, p.Shape, nil)
		if err != nil {
			return nil, err
		}
		matrices = append(matrices, m)
	}
	var hidden, others group
	var slots []int
	for i, p := range params {
		if matrices[i] != nil {
			slots = append(slots, hidden.add(i, p))
		} else {
			slots = append(slots, others.add(i, p))
		}
	}
	momenta, err := o.create(muonName, hidden.params, o.Exclude, "momentum")
	if err != nil {
		return nil, err
	}
	o.matrices, o.slots, o.hidden, o.others = matrices, slots, hidden, others
	for _, n := range o.sizes {
		o.directions = append(o.directions, make([]float32, n))
	}
	state, err := o.AdamW.Init(others.params)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", muonName, err)
	}
	return append(state, momenta[1:]...), nil // only AdamW needs a step counter
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *Muon) Another() worker.Optimizer {
	c := *o
	c.memory, c.AdamW.memory = o.another(), o.AdamW.another()
	c.matrices, c.directions, c.gpuScratch, c.ready, c.iterations = nil, nil, nil, false, newtonSchulz{}
	return &c
}

// RunOn makes later updates run on u, which is the CPU or a GPU.
func (o *Muon) RunOn(u optim.Unit) { o.unit, o.AdamW.unit = u, u }

// Relocate replaces the memory of each of the optimizer's moments with the slice that move returns for it.
func (o *Muon) Relocate(move func([]float32) []float32) error {
	return cmp.Or(o.AdamW.Relocate(move), o.memory.Relocate(move))
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *Muon) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *Muon) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated. Such a parameter must not be a hidden matrix.
func (o *Muon) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := o.checkStep(params, grads, rows); err != nil {
		return err
	}
	hidden, others := o.hidden.pick(params, grads, rows), o.others.pick(params, grads, rows)
	if err := o.begin(hidden.params, hidden.grads, nil); err != nil {
		return err
	}
	if err := o.AdamW.StepRows(rate*o.AdamWRate, factor, others.params, others.grads, others.rows); err != nil {
		return err
	}
	for k, i := range hidden.indices {
		grad := floats(grads[i])
		if !o.ready {
			if err := (*muonMatrices)(o).computeDirection(i, factor, grad); err != nil {
				return err
			}
		}
		o.unit.SGD(toward(factor, 1-o.Momentum), o.moments[0][k], optim.Gradient{Data: grad})
		u := optim.SGD{Factor: float32(o.AdjustRate.factor(o.matrices[i])), Decay: float32(o.decay(k, o.WeightDecay)), Rate: float32(rate)}
		o.unit.SGD(u, floats(params[i]), optim.Gradient{Data: o.directions[k]})
	}
	o.ready = false
	return nil
}

// checkStep validates a step's arguments before they are divided between Muon and AdamW. It rejects wrong counts,
// and hidden-layer matrices that have a sparse gradient or are tensor-parallel shards outside Session.Train.
func (o *Muon) checkStep(params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := o.checkCounts(len(o.slots), params, grads, rows); err != nil {
		return err
	}
	for _, i := range o.hidden.indices {
		switch {
		case lazy(i, rows):
			return fmt.Errorf("%s: the gradient of the hidden matrix %s is sparse: make Hidden return false for it", muonName, params[i].Name)
		case !o.ready && !o.matrices[i].Cut.Full():
			return fmt.Errorf("%s: %s is a tensor-parallel shard, which only Session.Train can update", muonName, params[i].Name)
		}
	}
	return nil
}

// toward returns SGD settings whose update moves x toward the scaled gradient g: x += share·(factor·g − x), like
// torch.lerp.
func toward(factor, share float64) optim.SGD {
	return optim.SGD{Factor: float32(-factor), Decay: 1, Rate: float32(share)}
}

// A group is a subset of an optimizer's parameters, with memory for the arguments of a step.
type group struct {
	indices       []int
	params, grads []worker.Tensor
	rows          []*worker.Rows
}

// add adds the parameter with index i, and returns its position in the group.
func (g *group) add(i int, p worker.Tensor) int {
	g.indices, g.params = append(g.indices, i), append(g.params, p)
	g.grads, g.rows = append(g.grads, worker.Tensor{}), append(g.rows, nil)
	return len(g.indices) - 1
}

// pick selects the entries of params, grads and rows that belong to the group's parameters, stores them in g, and
// returns g.
func (g *group) pick(params, grads []worker.Tensor, rows []*worker.Rows) *group {
	for k, i := range g.indices {
		g.params[k], g.grads[k], g.rows[k] = params[i], grads[i], nil
		if rows != nil {
			g.rows[k] = rows[i]
		}
	}
	return g
}

package op

import "github.com/gorun-ml/gorun/kernels/vec"

// Tanh is the hyperbolic tangent.
type Tanh struct{}

// Shape returns the result's shape, which is that of the operand.
func (Tanh) Shape(in []Shape) (Shape, error) { return alike("tanh", 1, in) }

// Backward returns the gradient computation for tanh, which reads the forward result but not the input.
func (Tanh) Backward([]Shape) Backward { return slopeOf(ofTanh, Result) }

// InPlace marks that the result may overwrite the operand.
func (Tanh) InPlace() {}

// Run applies tanh element-wise on the CPU.
func (Tanh) Run(c *Call) { vec.Tanh(c.Out.Data, c.In[0].Data) }

// Sigmoid is the logistic function, 1/(1 + e⁻ˣ).
type Sigmoid struct{}

// Shape returns the result's shape, which is that of the operand.
func (Sigmoid) Shape(in []Shape) (Shape, error) { return alike("sigmoid", 1, in) }

// Backward returns the gradient computation for the sigmoid, which reads the forward result but not the input.
func (Sigmoid) Backward([]Shape) Backward { return slopeOf(ofSigmoid, Result) }

// InPlace marks that the result may overwrite the operand.
func (Sigmoid) InPlace() {}

// Run applies the sigmoid element-wise on the CPU.
func (Sigmoid) Run(c *Call) { vec.Sigmoid(c.Out.Data, c.In[0].Data) }

// SiLU is the sigmoid linear unit, x/(1 + e⁻ˣ).
type SiLU struct{}

// Shape returns the result's shape, which is that of the operand.
func (SiLU) Shape(in []Shape) (Shape, error) { return alike("silu", 1, in) }

// Backward returns the gradient computation for SiLU, which reads the forward input.
func (SiLU) Backward([]Shape) Backward { return slopeOf(ofSiLU, 0) }

// InPlace marks that the result may overwrite the operand.
func (SiLU) InPlace() {}

// Run applies SiLU element-wise on the CPU.
func (SiLU) Run(c *Call) { vec.SiLU(c.Out.Data, c.In[0].Data) }

// GELU is x·Φ(x), where Φ is the standard normal CDF. If Tanh is set, it uses the tanh approximation.
type GELU struct{ Tanh bool }

// Shape returns the result's shape, which is that of the operand.
func (GELU) Shape(in []Shape) (Shape, error) { return alike("gelu", 1, in) }

// Backward returns the gradient computation for GELU, which reads the forward input.
func (g GELU) Backward([]Shape) Backward {
	if g.Tanh {
		return slopeOf(ofGELUTanh, 0)
	}
	return slopeOf(ofGELU, 0)
}

// InPlace marks that the result may overwrite the operand.
func (GELU) InPlace() {}

// Run applies GELU element-wise on the CPU.
func (g GELU) Run(c *Call) {
	if g.Tanh {
		vec.GELUTanh(c.Out.Data, c.In[0].Data)
		return
	}
	vec.GELU(c.Out.Data, c.In[0].Data)
}

// activation names an activation function whose derivative can be computed from a single tensor.
type activation string

const (
	ofTanh     activation = "tanh"
	ofSigmoid  activation = "sigmoid"
	ofSiLU     activation = "silu"
	ofGELU     activation = "gelu"
	ofGELUTanh activation = "geluTanh"
)

func slopeOf(f activation, of Ref) Backward {
	return Backward{[]Step{{activationGradient{f}, []Ref{Given, of}}}, []int{0}}
}

// activationGradient multiplies its first operand by the activation's derivative. The derivative is computed from
// the second operand, which is either the activation's output or its input.
type activationGradient struct{ Of activation }

func (activationGradient) Shape(in []Shape) (Shape, error) {
	return alike("gradient of an activation", 2, in)
}

func (activationGradient) Backward(in []Shape) Backward { return constant(in) }

func (activationGradient) InPlace() {}

func (a activationGradient) Run(c *Call) {
	out, given, of := c.Out.Data, c.In[0].Data, c.In[1].Data
	switch a.Of {
	case ofTanh:
		vec.TanhGradient(out, of, given)
	case ofSigmoid:
		vec.SigmoidGradient(out, of, given)
	case ofSiLU:
		vec.SiLUGradient(out, of, given)
	case ofGELU:
		vec.GELUGradient(out, of, given)
	case ofGELUTanh:
		vec.GELUTanhGradient(out, of, given)
	}
}

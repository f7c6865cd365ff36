package op

import "github.com/gorun-ml/gorun/kernels/cuda"

var functionsOnGPU = map[string]cuda.Function{
	"abs": cuda.Abs, "sign": cuda.Sign, "ceil": cuda.Ceil, "floor": cuda.Floor, "sin": cuda.Sin, "cos": cuda.Cos,
	"exp": cuda.Exp, "ln": cuda.Log, "log2": cuda.Log2, "neg": cuda.Negative, "square": cuda.Square, "sqrt": cuda.Root,
	"inv": cuda.Inverse, "cube": cuda.Cube, "tanh": cuda.Tanh, "sigmoid": cuda.Sigmoid, "log1p": cuda.Log1p, "expm1": cuda.Expm1,
	"erf": cuda.Erf, "softplus": cuda.Softplus,
}

// Launch runs the operator on a GPU.
func (p Pointwise) Launch(c *Launch) error { return c.each(functionsOnGPU[p.F]) }

func (p pointwiseGradient) Launch(c *Launch) error {
	return cuda.MapGradient(c.On, functionsOnGPU[p.F], c.Out.At, c.In[0].At, c.In[1].At, c.In[2].At, c.Out.Shape.Size())
}

//go:build gpu && cgo && linux && amd64

package main

import (
	_ "embed"
	"math"

	"github.com/gorun-ml/gorun/worker/cukernel"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

//go:embed snake.ptx
var ptx string

const threads = 256

// snake is the activation function x + sin²(a·x)/a. It is both a layer and the operator that computes the layer.
type snake struct{ a float32 }

// Apply implements nn.Layer.
func (o snake) Apply(b *nn.Builder, x nn.Value) nn.Value { return b.Op(o, x) }

// Shape returns the output shape, which equals the input shape.
func (snake) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

// Backward describes the backward pass: one snakeGradient operator, applied to x and the output gradient.
func (o snake) Backward([]op.Shape) op.Backward {
	return op.Backward{Steps: []op.Step{{Op: snakeGradient(o), To: []op.Ref{0, op.Given}}}, Of: []int{0}}
}

// Run computes the activation on the CPU, for ranks without a GPU.
func (o snake) Run(c *op.Call) {
	for i, x := range c.In[0].Data {
		s := sin(o.a * x)
		c.Out.Data[i] = x + s*s/o.a
	}
}

// Launch enqueues the CUDA kernel.
func (o snake) Launch(l *op.Launch) error {
	c, n := cukernel.Of(l), l.Out.Shape.Size()
	return c.Launch(cukernel.Kernel{PTX: ptx, Name: "snake"}, (n+threads-1)/threads, threads, c.Out, c.In[0], o.a, n)
}

type snakeGradient struct{ a float32 }

// Shape returns the shape of x.
func (snakeGradient) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

// Backward declares that this operator is not differentiable.
func (snakeGradient) Backward([]op.Shape) op.Backward {
	return op.Backward{Of: []int{op.None, op.None}}
}

// Run computes the gradient on the CPU, for ranks without a GPU.
func (o snakeGradient) Run(c *op.Call) {
	for i, x := range c.In[0].Data {
		c.Out.Data[i] = c.In[1].Data[i] * (1 + sin(2*o.a*x))
	}
}

// Launch enqueues the CUDA kernel.
func (o snakeGradient) Launch(l *op.Launch) error {
	c, n := cukernel.Of(l), l.Out.Shape.Size()
	return c.Launch(cukernel.Kernel{PTX: ptx, Name: "snakeGradient"}, (n+threads-1)/threads, threads, c.Out, c.In[0], c.In[1], o.a, n)
}

func sin(x float32) float32 { return float32(math.Sin(float64(x))) }

package translate

import (
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// activations returns the translators of ONNX's parameterized element-wise activation functions, such as LeakyRelu
// and Gelu.
func activations() family {
	f := family{
		"Clip": clip, "PRelu": prelu,
		"SwiGLU": func(g *graph, n *onnx.Node) error { return g.gated(n, swish(n)) },
		"GeGLU":  func(g *graph, n *onnx.Node) error { return g.gated(n, gelu(n)) },
		"Gelu": func(g *graph, n *onnx.Node) error {
			return g.function(n, op.GELU{Tanh: text(n, "approximate", "none") == "tanh"}, gelu(n), nil)
		},
		"Swish": func(g *graph, n *onnx.Node) error {
			if float(n, "alpha", 1) == 1 {
				return g.function(n, op.SiLU{}, swish(n), nil)
			}
			return g.function(n, nil, swish(n), nil)
		},
	}
	for name, of := range map[string]func(n *onnx.Node) curve{
		"LeakyRelu": func(n *onnx.Node) curve { return leaky(float64(float(n, "alpha", 0.01))) },
		"Elu":       func(n *onnx.Node) curve { return elu(float64(float(n, "alpha", 1))) },
		"Celu": func(n *onnx.Node) curve {
			alpha := float64(float(n, "alpha", 1))
			return below0(alpha, curve{
				func(x float64) float64 { return math.Expm1(x / alpha) }, func(x float64) float64 { return math.Exp(x/alpha) / alpha },
			})
		},
		"Selu": func(n *onnx.Node) curve {
			alpha, gamma := float64(float(n, "alpha", 1.67326319217681884765625)), float64(float(n, "gamma", 1.05070102214813232421875))
			f := elu(alpha)
			return curve{func(x float64) float64 { return gamma * f.of(x) }, func(x float64) float64 { return gamma * f.slope(x) }}
		},
		"ThresholdedRelu": func(n *onnx.Node) curve {
			alpha := float64(float(n, "alpha", 1))
			return curve{func(x float64) float64 { return either(x > alpha, x, 0) }, func(x float64) float64 { return either(x > alpha, 1, 0) }}
		},
		"HardSigmoid": func(n *onnx.Node) curve {
			return hardSigmoid(float64(float(n, "alpha", 0.2)), float64(float(n, "beta", 0.5)))
		},
		"HardSwish": func(*onnx.Node) curve {
			return curve{
				func(x float64) float64 { return x * max(0, min(1, x/6+0.5)) },
				func(x float64) float64 { return either(x <= -3, 0, either(x < 3, x/3+0.5, 1)) },
			}
		},
		"Mish": func(*onnx.Node) curve {
			return curve{
				func(x float64) float64 { return x * math.Tanh(softplus.of(x)) },
				func(x float64) float64 {
					return math.Tanh(softplus.of(x)) + x*tanh.slope(softplus.of(x))*softplus.slope(x)
				},
			}
		},
		"Shrink": func(n *onnx.Node) curve {
			lambda, bias := float64(float(n, "lambd", 0.5)), float64(float(n, "bias", 0))
			return curve{
				func(x float64) float64 { return either(x < -lambda, x+bias, either(x > lambda, x-bias, 0)) },
				func(x float64) float64 { return either(x < -lambda || x > lambda, 1, 0) },
			}
		},
	} {
		f[name] = func(g *graph, n *onnx.Node) error {
			f := of(n)
			return g.function(n, nil, f, func(x int64) int64 { return int64(f.of(float64(x))) })
		}
	}
	return f
}

// clip translates Clip. Before opset 11, its bounds are attributes instead of inputs.
func clip(g *graph, n *onnx.Node) error {
	v, err := g.in(n, 0)
	if err != nil {
		return err
	}
	for i, bound := range []struct{ name, by string }{{"min", "max"}, {"max", "min"}} {
		var limit Value
		switch x := n.Attribute(bound.name).(type) {
		case float32:
			if limit, err = g.cast(constantOf(onnx.Float32, nil, x), v.Type); err != nil {
				return err
			}
		default:
			if !has(n, i+1) {
				continue
			}
			if limit, err = g.in(n, i+1); err != nil {
				return err
			}
		}
		if v, err = combinations[bound.by](g, v, limit); err != nil {
			return err
		}
	}
	return g.result(n, v, nil)
}

// prelu translates PRelu, which multiplies each negative element by its own slope.
func prelu(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	v, err := g.pair("prelu", in[0], in[1], pairs{
		with(sloped[float32]), with(sloped[float64]), with(sloped[int64]), with(sloped[uint64]),
	}, in[0].Type)
	if err == nil {
		v, err = g.narrow(v)
	}
	return g.result(n, v, err)
}

func sloped[T number](x, slope T) T {
	if x < 0 {
		return x * slope
	}
	return x
}

func gelu(n *onnx.Node) curve {
	if text(n, "approximate", "none") == "tanh" {
		inner := func(x float64) float64 { return math.Sqrt(2/math.Pi) * (x + 0.044715*x*x*x) }
		return curve{
			func(x float64) float64 { return x / 2 * (1 + math.Tanh(inner(x))) },
			func(x float64) float64 {
				return (1+math.Tanh(inner(x)))/2 + x/2*tanh.slope(inner(x))*math.Sqrt(2/math.Pi)*(1+3*0.044715*x*x)
			},
		}
	}
	return curve{
		func(x float64) float64 { return x / 2 * (1 + math.Erf(x/math.Sqrt2)) },
		func(x float64) float64 { return (1+math.Erf(x/math.Sqrt2))/2 + x*math.Exp(-x*x/2)/math.Sqrt(2*math.Pi) },
	}
}

func swish(n *onnx.Node) curve {
	alpha := float64(float(n, "alpha", 1))
	return curve{
		func(x float64) float64 { return x / (1 + math.Exp(-alpha*x)) },
		func(x float64) float64 { return logistic.of(alpha*x) + alpha*x*logistic.slope(alpha*x) },
	}
}

// gated translates a gated activation node (SwiGLU or GeGLU), which computes f(first operand) · second operand.
func (g *graph) gated(n *onnx.Node, f curve) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	v, err := g.each(in[0], nil, f, nil)
	if err == nil {
		v, err = combinations["*"](g, v, in[1])
	}
	return g.result(n, v, err)
}

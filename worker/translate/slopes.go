package translate

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/op"
)

// gradient returns the gradient of applying f element-wise to values of storage type h.
func (f curve) gradient(h Held) gradient {
	if f.slope == nil {
		return nil
	}
	w := h.width()
	return only(func(c *op.Call) {
		given, x := c.In[0].Data, c.In[1].Data
		for i := range len(x) / w {
			c.Out.Data[i*w] = given[i*w] * float32(f.slope(h.at(x, i)))
		}
	}, 0)
}

// rewidened returns the gradient of a conversion between two storage types.
func rewidened(from, to Held) gradient {
	return only(func(c *op.Call) {
		for i := range len(c.Out.Data) / from.width() {
			c.Out.Data[i*from.width()] = c.In[0].Data[i*to.width()]
		}
	})
}

// partials holds the two partial derivatives of each binary operation. For max and min, ties go to the second
// operand, so no gradient flows through a Clip at its bounds.
var partials = map[string][2]func(a, b float64) float64{
	"+":   {func(_, _ float64) float64 { return 1 }, func(_, _ float64) float64 { return 1 }},
	"-":   {func(_, _ float64) float64 { return 1 }, func(_, _ float64) float64 { return -1 }},
	"*":   {func(_, b float64) float64 { return b }, func(a, _ float64) float64 { return a }},
	"/":   {func(_, b float64) float64 { return 1 / b }, func(a, b float64) float64 { return -a / (b * b) }},
	"max": {func(a, b float64) float64 { return either(a > b, 1, 0) }, func(a, b float64) float64 { return either(a > b, 0, 1) }},
	"min": {func(a, b float64) float64 { return either(a < b, 1, 0) }, func(a, b float64) float64 { return either(a < b, 0, 1) }},
	"^": {
		func(a, b float64) float64 { return either(b == 0, 0, b*math.Pow(a, b-1)) },
		func(a, b float64) float64 { return either(a == 0, 0, math.Pow(a, b)*math.Log(a)) },
	},
	"prelu": {func(x, slope float64) float64 { return either(x > 0, 1, slope) }, func(x, _ float64) float64 { return min(x, 0) }},
}

func either(first bool, a, b float64) float64 {
	if first {
		return a
	}
	return b
}

// paired returns the gradient of the named element-wise binary operation, or nil if it has none. The operands have
// storage type h and shapes a and b, and are broadcast to the result's shape. The gradient of a broadcast operand
// is summed.
func paired(name string, h Held, a, b, to op.Shape) gradient {
	slopes, known := partials[name]
	if !known {
		return nil
	}
	return func(i int) *derivative {
		to, steps := flattened(to, strides(a, to), strides(b, to))
		last, w := len(to)-1, h.width()
		n, step := to[last], [2]int{steps[0][last], steps[1][last]}
		each := func(c *op.Call, f func(given []float32, at []int)) {
			given := c.In[0].Data
			rows(to, steps, func(at []int) {
				f(given[:n*w], at)
				given = given[n*w:]
			})
		}
		switch {
		case h == Float && (name == "+" || name == "-"):
			sign := float32(slopes[i](0, 0))
			return &derivative{add: func(c *op.Call) {
				each(c, func(given []float32, at []int) { addScaled(c.Out.Data[at[i]:], step[i], given, sign) })
			}}
		case h == Float && name == "*":
			return &derivative{[]op.Ref{op.Ref(1 - i)}, func(c *op.Call) {
				other, product := c.In[1].Data, c.Work.Floats(n)
				each(c, func(given []float32, at []int) {
					if step[1-i] == 0 {
						addScaled(c.Out.Data[at[i]:], step[i], given, other[at[1-i]])
						return
					}
					vec.Mul(product, given, other[at[1-i]:][:n])
					addScaled(c.Out.Data[at[i]:], step[i], product, 1)
				})
			}}
		}
		return &derivative{[]op.Ref{0, 1}, func(c *op.Call) {
			x, y, slope := c.In[1].Data, c.In[2].Data, slopes[i]
			each(c, func(given []float32, at []int) {
				for k := range n {
					by := slope(h.at(x, at[0]+k*step[0]), h.at(y, at[1]+k*step[1]))
					c.Out.Data[(at[i]+k*step[i])*w] += given[k*w] * float32(by)
				}
			})
		}}
	}
}

// addScaled computes to[i] += by·x[i] for each i. If step is 0, the destination is a broadcast scalar, and all
// products are added to to[0].
func addScaled(to []float32, step int, x []float32, by float32) {
	if step == 0 {
		to[0] += by * vec.Sum(x)
		return
	}
	vec.AddScaled(to[:len(x)], x, by)
}

// gradient returns the gradient of applying the reduction to a float64 operand of the given shape, or nil if it is
// not implemented. The argument steps holds the strides of the operand and of the result.
func (r reduction) gradient(over op.Shape, steps [][]int) gradient {
	if r.slope == nil {
		return nil
	}
	last := len(over) - 1
	return only(func(c *op.Call) {
		given, x, result := c.In[0].Data, numbers[float64](c.In[1].Data), numbers[float64](c.In[2].Data)
		each := func(f func(i, j int)) {
			rows(over, steps, func(at []int) {
				for k := range over[last] {
					f(at[0]+k*steps[0][last], at[1]+k*steps[1][last])
				}
			})
		}
		shares := c.Work.Doubles(len(result))
		clear(shares)
		if r.picks {
			each(func(i, j int) { shares[j] += r.slope(x[i], result[j]) })
		}
		each(func(i, j int) { c.Out.Data[2*i] = given[2*j] * float32(r.slope(x[i], result[j])/max(shares[j], 1)) })
	}, 0, op.Result)
}

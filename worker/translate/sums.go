package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// sums returns the translators of ONNX's CumSum, ReduceLogSumExp, Einsum and Det operators.
func sums() family {
	return family{"CumSum": cumSum, "ReduceLogSumExp": logSumExp, "Einsum": einsum, "Det": determinant}
}

// cumSum translates CumSum.
func cumSum(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	k, err := g.scalar(n, 1)
	if err != nil {
		return err
	}
	a, err := axis(int(k), len(x.Shape))
	if err != nil {
		return err
	}
	if !floating(x.Type) && !isInteger(x.Type) {
		return fmt.Errorf("an operand of %v is not supported", x.Type)
	}
	t := x.Type
	run, h := cumulated[float64], Double
	if isInteger(t) {
		run, h = cumulated[int64], Whole
	}
	if x, err = g.as(x, h); err != nil {
		return err
	}
	reverse, exclusive := integer(n, "reverse", 0) != 0, integer(n, "exclusive", 0) != 0
	f, back := run(x.Shape, a, reverse, exclusive), only(cumulated[float32](x.stored(), a, !reverse, exclusive))
	v, err := g.derive("cumulate", Value{Type: t, Held: h, Shape: x.Shape}, [][]int{identity(len(x.Shape), a)}, f, back, x)
	if err == nil && floating(t) {
		v.Type = onnx.Float64
		v, err = g.cast(v, t)
	} else if err == nil {
		v, err = g.narrow(v)
	}
	return g.result(n, v, err)
}

func cumulated[T number](s op.Shape, a int, reverse, exclusive bool) func(c *op.Call) {
	return func(c *op.Call) {
		x, out := numbers[T](c.In[0].Data), numbers[T](c.Out.Data)
		lines(s, a, func(_, begin, step int) {
			var sum T
			for k := range s[a] {
				if reverse {
					k = s[a] - 1 - k
				}
				at := begin + k*step
				out[at] = sum
				if !exclusive {
					out[at] += x[at]
				}
				sum += x[at]
			}
		})
	}
}

// logSumExp translates ReduceLogSumExp. It subtracts the maximum first, to avoid overflow.
func logSumExp(g *graph, n *onnx.Node) error {
	x, axes, keep, err := g.reduced(n)
	if err != nil {
		return err
	}
	t := x.Type
	if x, err = g.cast(x, onnx.Float64); err != nil {
		return err
	}
	top, err := g.reduce(x, axes, true, greatest)
	if err != nil {
		return err
	}
	if top, err = g.each(top, nil, curve{finite, level}, nil); err != nil { // the result does not depend on the shift
		return err
	}
	v, err := combinations["-"](g, x, top)
	if err == nil {
		v, err = g.each(v, nil, curve{math.Exp, math.Exp}, nil)
	}
	if err == nil {
		v, err = g.reduce(v, axes, true, logSum)
	}
	if err == nil {
		v, err = combinations["+"](g, v, top)
	}
	if err == nil && !keep {
		s := op.Shape{}
		for i, d := range v.Shape {
			if !slices.Contains(axes, i) {
				s = append(s, d)
			}
		}
		v, err = g.reshape(v, s)
	}
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

func finite(x float64) float64 {
	if math.IsInf(x, 0) {
		return 0
	}
	return x
}

// einsum translates Einsum. It multiplies the operands and sums over all labels that are not in the output.
func einsum(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, max(len(n.In), 1))
	if err != nil {
		return err
	}
	shapes := make([]op.Shape, len(in))
	t := in[0].Type
	for i := range in {
		shapes[i] = in[i].Shape
		if in[i], err = g.cast(in[i], onnx.Float64); err != nil {
			return err
		}
	}
	e, err := parseEinsum(text(n, "equation", ""), shapes)
	if err != nil {
		return err
	}
	run := func(c *op.Call) {
		operands, out := make([][]float64, len(c.In)), numbers[float64](c.Out.Data)
		for i, v := range c.In {
			operands[i] = numbers[float64](v.Data)
		}
		clear(out)
		last := len(e.sizes) - 1
		rows(e.sizes, e.steps, func(at []int) {
			for k := range e.sizes[last] {
				product := 1.
				for i, x := range operands {
					product *= x[at[i]+k*e.steps[i][last]]
				}
				out[at[len(operands)]+k*e.steps[len(operands)][last]] += product
			}
		})
	}
	v, err := g.derive("einsum", Value{Type: onnx.Float64, Held: Double, Shape: e.out}, e.ties, run, e.gradient, in...)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

// maxProducts is the largest number of products that an Einsum may compute. It limits the run time to about a
// minute.
const maxProducts = 1 << 35

// summation is a parsed einsum equation. It holds the size of each label, and the strides per label of each operand
// and of the result.
type summation struct {
	sizes op.Shape
	steps [][]int
	out   op.Shape
	ties  [][]int
}

// gradient returns the derivative for operand i, which is the same einsum with the result and that operand swapped.
func (e *summation) gradient(i int) *derivative {
	result, last := len(e.steps)-1, len(e.sizes)-1
	var others []op.Ref
	for k := range result {
		if k != i {
			others = append(others, op.Ref(k))
		}
	}
	return &derivative{others, func(c *op.Call) {
		rows(e.sizes, e.steps, func(at []int) {
			for k := range e.sizes[last] {
				product := float64(c.In[0].Data[2*(at[result]+k*e.steps[result][last])])
				for j, other := range others {
					product *= Double.at(c.In[1+j].Data, at[other]+k*e.steps[other][last])
				}
				c.Out.Data[2*(at[i]+k*e.steps[i][last])] += float32(product)
			}
		})
	}}
}

func parseEinsum(equation string, shapes []op.Shape) (*summation, error) {
	left, right, explicit := strings.Cut(strings.ReplaceAll(equation, " ", ""), "->")
	terms := strings.Split(left, ",")
	if len(terms) != len(shapes) {
		return nil, fmt.Errorf("the equation %q does not match %d operands", equation, len(shapes))
	}
	most := 0 // number of dimensions that an ellipsis stands for
	for i, term := range terms {
		if named := strings.Replace(term, "...", "", 1); named != term {
			most = max(most, len(shapes[i])-len(named))
		}
	}
	dots := strings.Repeat(".", most)
	letters := dots // a label's index is its position here; the ellipsis dimensions come first
	sizes := make(op.Shape, most, most+26)
	for i := range sizes {
		sizes[i] = 1
	}
	axes := make([][]int, len(terms)+1)
	for i, term := range terms {
		named := len(strings.Replace(term, "...", "", 1))
		var list []int
		for len(term) > 0 {
			if strings.HasPrefix(term, "...") {
				for k := most - (len(shapes[i]) - named); k < most; k++ {
					list = append(list, k)
				}
				term = term[3:]
				continue
			}
			k := strings.IndexByte(letters[most:], term[0])
			if k < 0 {
				k = len(letters) - most
				letters, sizes = letters+term[:1], append(sizes, 1)
			}
			list, term = append(list, most+k), term[1:]
		}
		if len(list) != len(shapes[i]) {
			return nil, fmt.Errorf("the equation %q does not match an operand of shape %v", equation, shapes[i])
		}
		for d, k := range list {
			if size := shapes[i][d]; sizes[k] == 1 {
				sizes[k] = size
			} else if size != 1 && size != sizes[k] {
				return nil, fmt.Errorf("the equation %q for %v: sizes don't match", equation, shapes)
			}
		}
		axes[i] = list
	}
	if !explicit {
		right = "..."
		for _, c := range slices.Sorted(slices.Values([]byte(letters[most:]))) {
			if strings.Count(left, string(c)) == 1 {
				right += string(c)
			}
		}
	}
	for rest := right; len(rest) > 0; {
		if strings.HasPrefix(rest, "...") {
			for k := range most {
				axes[len(terms)] = append(axes[len(terms)], k)
			}
			rest = rest[3:]
			continue
		}
		k := strings.IndexByte(letters[most:], rest[0])
		if k < 0 {
			return nil, fmt.Errorf("the equation %q has an output label that no operand has", equation)
		}
		axes[len(terms)], rest = append(axes[len(terms)], most+k), rest[1:]
	}
	if n, err := onnx.Elements(sizes); err != nil || n > maxProducts {
		return nil, fmt.Errorf("the equation %q for %v needs too many multiplications", equation, shapes)
	}
	e := &summation{sizes: sizes, out: op.Shape{}}
	for _, k := range axes[len(terms)] {
		e.out = append(e.out, sizes[k])
	}
	if len(e.sizes) == 0 {
		e.sizes = op.Shape{1}
	}
	for i, list := range axes {
		s := e.out
		if i < len(shapes) {
			s = shapes[i]
		}
		steps, ties := make([]int, len(e.sizes)), none(len(list))
		for d, step := range strides(s, s) {
			steps[list[d]] += step
			ties[d] = slices.Index(axes[len(terms)], list[d])
		}
		e.steps = append(e.steps, steps)
		e.ties = append(e.ties, ties)
	}
	e.ties = e.ties[:len(terms)]
	return e, nil
}

// determinant translates Det, using Gaussian elimination with partial pivoting.
func determinant(g *graph, n *onnx.Node) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	dims, t := len(x.Shape), x.Type
	if dims < 2 || x.Shape[dims-1] != x.Shape[dims-2] {
		return errors.New("want square matrices")
	}
	if x, err = g.cast(x, onnx.Float64); err != nil {
		return err
	}
	size := x.Shape[dims-1]
	run := func(c *op.Call) {
		x, out := slices.Clone(numbers[float64](c.In[0].Data)), numbers[float64](c.Out.Data)
		for i := range out {
			out[i] = eliminate(x[i*size*size:][:size*size], size)
		}
	}
	v, err := g.compute("determinant", Value{Type: onnx.Float64, Held: Double, Shape: x.Shape[:dims-2]}, [][]int{identity(dims, dims-2, dims-1)}, run, x)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

func eliminate(m []float64, size int) float64 {
	product := 1.
	for k := range size {
		top := k
		for i := k + 1; i < size; i++ {
			if math.Abs(m[i*size+k]) > math.Abs(m[top*size+k]) {
				top = i
			}
		}
		if m[top*size+k] == 0 {
			return 0
		}
		if top != k {
			product = -product
			for j := range size {
				m[top*size+j], m[k*size+j] = m[k*size+j], m[top*size+j]
			}
		}
		product *= m[k*size+k]
		for i := k + 1; i < size; i++ {
			by := m[i*size+k] / m[k*size+k]
			for j := k; j < size; j++ {
				m[i*size+j] -= by * m[k*size+j]
			}
		}
	}
	return product
}

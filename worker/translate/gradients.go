package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// The gradient of a tensor is stored in that tensor's shape. Where a number is a float64 and takes two
// float32, its gradient is the first of them and the second is 0. So gorun's operators add up, cut and
// move such gradients as they do all others.

// derivative computes the gradient of one operand of a kernel. Its first operand is the gradient of the
// result, then come those that it reads. Add finds c.Out cleared.
type derivative struct {
	reads []op.Ref
	add   func(c *op.Call)
}

// gradient is the derivative for operand i of a kernel, or nil where the result doesn't change with it.
type gradient func(i int) *derivative

// only is the gradient of a kernel with one operand that has one, the first.
func only(add func(c *op.Call), reads ...op.Ref) gradient {
	return func(i int) *derivative {
		if i > 0 {
			return nil
		}
		return &derivative{reads, add}
	}
}

// kernel is an operator that the translation makes for one place of a graph.
type kernel struct {
	name string
	out  op.Shape // as it is stored
	run  func(c *op.Call)

	node     string   // that it is made for, in training
	varies   []bool   // for each operand, whether it and the result are fractions; nil in serving
	gradient gradient // nil where none is known
}

func (k *kernel) String() string { return " " + k.name }

func (k *kernel) Shape([]op.Shape) (op.Shape, error) { return k.out, nil }

func (k *kernel) Run(c *op.Call) { k.run(c) }

// Backward has a step that fails where no gradient is known, so that it is never taken for 0.
func (k *kernel) Backward(in []op.Shape) op.Backward {
	b := op.Backward{Of: make([]int, len(in))}
	for i := range in {
		b.Of[i] = op.None
		if k.varies == nil || !k.varies[i] {
			continue
		}
		step := op.Step{Op: missing{k}, To: []op.Ref{op.Given}}
		if k.gradient != nil {
			d := k.gradient(i)
			if d == nil {
				continue
			}
			step.To = append(step.To, d.reads...)
			step.Op = &kernel{name: "gradient of " + k.name, out: in[i], run: func(c *op.Call) {
				clear(c.Out.Data)
				d.add(c)
			}}
		}
		b.Of[i], b.Steps = len(b.Steps), append(b.Steps, step)
	}
	return b
}

// missing stands for the gradient of a kernel that has none. It has no shape, so that no program has it.
type missing struct{ *kernel }

func (m missing) Shape([]op.Shape) (op.Shape, error) { return nil, &GradientError{m.node} }

// GradientError is where a gradient would have to flow through a node that has none.
type GradientError struct{ node string }

func (e *GradientError) Error() string {
	return fmt.Sprintf("%s has no gradient: keep the weights before it as they are, or end the network before it", e.node)
}

// compute has run make out, whose type, kind and shape are set, of operands as they are held. Nothing
// before it can be trained, unless it has whole numbers on one side.
func (g *graph) compute(name string, out Value, ties [][]int, run func(c *op.Call), in ...Value) (Value, error) {
	return g.derive(name, out, ties, run, nil, in...)
}

// derive is compute with a gradient.
func (g *graph) derive(name string, out Value, ties [][]int, run func(c *op.Call), by gradient, in ...Value) (Value, error) {
	k := &kernel{name: name, out: out.stored(), run: run}
	if g.training {
		k.node, k.gradient, k.varies = fmt.Sprintf("node %s (%s)", g.at.Name, g.at.Op), by, make([]bool, len(in))
		for i, v := range in {
			k.varies[i] = v.fraction() && out.fraction()
		}
	}
	return g.run(k, out, ties, in...)
}

// fraction reports whether v's numbers are such that they can have a gradient.
func (v Value) fraction() bool { return floating(v.Type) && v.Held <= Double }

// width is how many float32 a number takes, and its gradient.
func (h Held) width() int {
	if h.Wide() {
		return 2
	}
	return 1
}

// at is number i of fractions that are held so.
func (h Held) at(data []float32, i int) float64 {
	if h == Double {
		return numbers[float64](data)[i]
	}
	return float64(data[i])
}

// copied is the gradient of a kernel that only copies numbers of some operands to its result. The kernel
// runs on their places instead of the numbers, and so says itself where each came from.
func copied(run func(c *op.Call), out Value, in []Value, sources ...int) gradient {
	source := make([]bool, len(in))
	for _, i := range sources {
		source[i] = true
	}
	return func(i int) *derivative {
		if !source[i] {
			return nil
		}
		var reads []op.Ref
		size := 0 // of the largest source
		for k, v := range in {
			if source[k] {
				size = max(size, v.stored().Size())
			} else {
				reads = append(reads, op.Ref(k))
			}
		}
		size += size % 2
		return &derivative{reads, func(c *op.Call) {
			given, read := c.In[0], c.In[1:]
			room := c.Work.Floats(2*size + len(given.Data))
			places, nothing, from := room[:len(c.Out.Data)], room[size:2*size], room[2*size:]
			enumerate(places)
			if len(sources) > 1 {
				clear(nothing)
			}
			again := op.Call{In: make([]op.View, len(in)), Out: op.View{Shape: out.stored(), Data: from}}
			for k, v := range in {
				switch s := v.stored(); {
				case k == i:
					again.In[k] = op.View{Shape: s, Data: places}
				case source[k]:
					again.In[k] = op.View{Shape: s, Data: nothing[:s.Size()]}
				default:
					again.In[k], read = read[0], read[1:]
				}
			}
			run(&again)
			for k, place := range bits(from) {
				if place > 0 {
					c.Out.Data[place-1] += given.Data[k]
				}
			}
		}}
	}
}

// enumerate gives each number its place, from 1, as its bits.
func enumerate(x []float32) {
	for k := range x {
		x[k] = math.Float32frombits(uint32(k + 1))
	}
}

// copy has run make out of numbers of some operands, the sources, which are held as out is.
func (g *graph) copy(name string, out Value, ties [][]int, run func(c *op.Call), sources []int, in ...Value) (Value, error) {
	counted := len(g.counted)
	v, err := g.derive(name, out, ties, run, copied(run, out, in, sources...), in...)
	if err == nil && g.training && v.rows == mixed && len(sources) == 1 {
		if places, ok := g.withinRows(run, out, in); ok {
			v.rows, g.counted = first, append(g.counted[:counted], constant{data: places, count: 1})
		}
	}
	return v, err
}

package translate

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/worker/op"
)

// A gradient has the same stored shape as its tensor. A float64 element occupies two float32 slots, so its gradient
// is a float32 in the first slot and 0 in the second. gorun's float32 operators can therefore add, slice and move
// such gradients like any others.

// A derivative computes the gradient of one operand of a kernel. Its function add receives the output gradient as
// the first operand, followed by the forward values listed in reads. The buffer c.Out is zeroed before add is
// called.
type derivative struct {
	reads []op.Ref
	add   func(c *op.Call)
}

// A gradient is the backward pass of a kernel. It returns the derivative for operand i, or nil if the result does
// not depend on that operand.
type gradient func(i int) *derivative

// only returns the gradient of a kernel that is differentiable only in its first operand.
func only(add func(c *op.Call), reads ...op.Ref) gradient {
	return func(i int) *derivative {
		if i > 0 {
			return nil
		}
		return &derivative{reads, add}
	}
}

// A kernel is an op.Op that the translator creates from a Go function for one particular node of an ONNX graph.
type kernel struct {
	name string
	out  op.Shape // the stored shape of the result
	run  func(c *op.Call)

	node     string   // the node's description; set only in training
	varies   []bool   // for each operand, whether both it and the result are floating-point; nil in serving
	gradient gradient // nil if the gradient is not implemented
}

func (k *kernel) String() string { return " " + k.name }

func (k *kernel) Shape([]op.Shape) (op.Shape, error) { return k.out, nil }

func (k *kernel) Run(c *op.Call) { k.run(c) }

// Backward returns the steps that compute the gradients of the kernel's operands. A gradient that is not
// implemented gets a step that fails, so that it is never silently treated as 0.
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

// missing is the placeholder for a gradient that is not implemented. Its Shape method fails, so no program can
// contain it.
type missing struct{ *kernel }

func (m missing) Shape([]op.Shape) (op.Shape, error) { return nil, &GradientError{m.node} }

// A GradientError reports that a gradient would have to flow through a node that has no gradient.
type GradientError struct{ node string }

func (e *GradientError) Error() string {
	return fmt.Sprintf("%s has no gradient: exclude the weights before it from training, or end the network before it", e.node)
}

// compute adds a kernel to the program, and returns its result. The kernel calls run on the operands, without
// converting their storage types. The caller sets the result's type, storage type and shape in out.
//
// The kernel has no gradient. If both an operand and the result are floating-point, the weights that the operand
// depends on therefore cannot be trained.
func (g *graph) compute(name string, out Value, ties [][]int, run func(c *op.Call), in ...Value) (Value, error) {
	return g.derive(name, out, ties, run, nil, in...)
}

// derive adds a differentiable kernel to the program and returns its result. It is like compute, with an additional
// argument for the kernel's gradient.
func (g *graph) derive(name string, out Value, ties [][]int, run func(c *op.Call), by gradient, in ...Value) (Value, error) {
	k := &kernel{name: name, out: out.stored(), run: run}
	if g.training {
		k.node, k.gradient, k.varies = fmt.Sprintf("node %s (%s)", g.at.Name, g.at.Op), by, make([]bool, len(in))
		for i, v := range in {
			k.varies[i] = v.isFloat() && out.isFloat()
		}
	}
	return g.run(k, out, ties, in...)
}

// isFloat reports whether v is floating-point, and so can have a gradient.
func (v Value) isFloat() bool { return floating(v.Type) && v.Held <= Double }

// width returns the number of float32 words that one element of storage type h occupies, in a value or in its
// gradient: 2 for 64-bit types, and 1 otherwise.
func (h Held) width() int {
	if h.Wide() {
		return 2
	}
	return 1
}

// at returns element i of floating-point data that has storage type h.
func (h Held) at(data []float32, i int) float64 {
	if h == Double {
		return numbers[float64](data)[i]
	}
	return float64(data[i])
}

// copied returns the gradient of a kernel that only copies elements from some operands to its result. It reruns the
// kernel on element indices instead of values, to find out where each result element came from.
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
		size := 0 // size of the largest source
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

// enumerate overwrites each element of x with its 1-based index, stored as a uint32 bit pattern, so that copies of
// the elements can be traced.
func enumerate(x []float32) {
	for k := range x {
		x[k] = math.Float32frombits(uint32(k + 1))
	}
}

// copy adds a differentiable kernel that only moves data to the program. The function run must do nothing but copy
// elements to the result, from the operands whose indices are in sources. Those operands must have the same storage
// type as out.
func (g *graph) copy(name string, out Value, ties [][]int, run func(c *op.Call), sources []int, in ...Value) (Value, error) {
	counted := len(g.counted)
	v, err := g.derive(name, out, ties, run, copied(run, out, in, sources...), in...)
	if err == nil && v.rows == mixed && len(sources) == 1 {
		if places, ok := g.withinRows(run, out, in); ok {
			v.rows, g.counted = first, append(g.counted[:counted], constant{data: places, count: 1})
		}
	}
	return v, err
}

package graph

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// recipe records the operators of package op that compute one of gorgonia's nodes, while it adds them to a
// program. The node is differentiated through that record, so gorgonia's own gradient rules are never used.
//
// The first error sticks, and later calls do nothing.
type recipe struct {
	builder *program.Builder
	values  []program.Value // by term; the node's operands come first
	steps   []step
	result  term
	err     error
}

// term is a value within a recipe. Operand i of the node is term i, even if two operands are the same value.
type term int

// step is one operator of a recipe.
type step struct {
	op  op.Op
	in  []term
	out term
}

func newRecipe(b *program.Builder, operands ...program.Value) *recipe {
	return &recipe{builder: b, values: slices.Clone(operands)}
}

// fail records an error, unless there is one already. It returns a placeholder value, so that the caller can
// continue without checking for errors.
func (r *recipe) fail(format string, args ...any) term {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
	return 0
}

// adopt adds a program value to the recipe and returns its term, or records err. No gradient flows back through the
// term.
func (r *recipe) adopt(v program.Value, err error) term {
	if err != nil {
		return r.fail("%w", err)
	}
	r.values = append(r.values, v)
	return term(len(r.values) - 1)
}

func (r *recipe) valuesOf(terms []term) []program.Value {
	values := make([]program.Value, len(terms))
	for i, t := range terms {
		values[i] = r.values[t]
	}
	return values
}

func (r *recipe) shape(x term) op.Shape { return r.builder.Shape(r.values[x]) }

func (r *recipe) apply(o op.Op, in ...term) term {
	if r.err != nil {
		return 0
	}
	out := r.adopt(r.builder.Apply(o, r.valuesOf(in)...))
	r.steps = append(r.steps, step{o, in, out})
	return out
}

func (r *recipe) constant(data []float32, shape ...int) term {
	return r.adopt(r.builder.Constant(op.View{Shape: append(op.Shape{}, shape...), Data: data}), nil)
}

func (r *recipe) scalar(x float32) term { return r.constant([]float32{x}) }

func (r *recipe) unary(f string, x term) term { return r.apply(op.Pointwise{F: f}, x) }

func (r *recipe) binary(a term, f string, b term) term { return r.apply(op.Pairwise{F: f}, a, b) }

func (r *recipe) reshape(x term, shape ...int) term {
	if r.shape(x).Equal(shape) {
		return x
	}
	return r.apply(op.Reshape{To: op.DimsOf(shape...)}, x)
}

func (r *recipe) broadcast(x term, shape ...int) term {
	if r.shape(x).Equal(shape) {
		return x
	}
	return r.apply(op.Broadcast{To: op.DimsOf(shape...)}, x)
}

func (r *recipe) transpose(x term, axes ...int) term {
	if slices.IsSorted(axes) {
		return x
	}
	return r.apply(op.Transpose{Axes: op.DimsOf(axes...)}, x)
}

// gradient adds the operators that compute the gradient of one operand of the recipe's node, and returns that
// gradient. The second argument is the gradient of the node's result.
func (r *recipe) gradient(operand term, given program.Value) (program.Value, error) {
	forward := r.steps
	active := map[term]bool{operand: true} // terms that depend on the operand
	for _, s := range forward {
		active[s.out] = slices.ContainsFunc(s.in, func(t term) bool { return active[t] })
	}
	grads := map[term]term{r.result: r.reshape(r.adopt(given, nil), r.shape(r.result)...)}
	for _, s := range slices.Backward(forward) {
		grad, reached := grads[s.out]
		if !reached {
			continue
		}
		backward := s.op.Backward(r.builder.Shapes(r.valuesOf(s.in)))
		for i, t := range s.in {
			if !active[t] || backward.Of[i] == op.None {
				continue
			}
			part := r.stepGradient(s, backward, i, grad)
			if earlier, ok := grads[t]; ok {
				part = r.binary(earlier, "+", part)
			}
			grads[t] = part
		}
	}
	grad, reached := grads[operand]
	if !reached {
		grad = r.constant(make([]float32, r.shape(operand).Size()), r.shape(operand)...)
	}
	r.steps = forward
	return r.values[grad], r.err
}

// stepGradient returns the gradient of operand i of s. Unlike Builder.Gradients, it adds nothing for the other
// operands, so a concatenation of n tensors costs n operators and not n².
func (r *recipe) stepGradient(s step, backward op.Backward, i int, given term) term {
	if backward.Of[i] == op.Same {
		return given
	}
	o, pairwise := s.op.(op.Pairwise)
	if pairwise && (o.F == "+" || o.F == "-" && i == 0) && r.shape(s.in[i]).Equal(r.shape(s.out)) {
		return given // a sum needs neither a copy nor its operands
	}
	_, saves := s.op.(op.Saver)
	var compute func(b op.Step) term
	compute = func(b op.Step) term {
		in := make([]term, len(b.To))
		for j, ref := range b.To {
			earlier, isStep := ref.Step()
			switch {
			case isStep:
				in[j] = compute(backward.Steps[earlier])
			case ref == op.Given:
				in[j] = given
			case ref == op.Result:
				in[j] = s.out
			default:
				in[j] = s.in[ref]
			}
		}
		if saves && slices.Contains(b.To, op.Result) && r.err == nil {
			return r.adopt(r.builder.ApplyTo(b.Op, r.values[s.out], r.valuesOf(in)...))
		}
		return r.apply(b.Op, in...)
	}
	return compute(backward.Steps[backward.Of[i]])
}

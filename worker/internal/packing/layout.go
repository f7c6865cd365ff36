package packing

import (
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Mode says how an operator runs on a batch of padded sequences: on all positions, or without the padding.
type Mode uint8

// The modes of an operator.
const (
	// Padded runs the operator as it is, on operands that are not packed.
	Padded Mode = iota
	// AllTokens runs the operator once, on one sequence of all tokens of the batch. It suits operators that treat
	// each position alike, such as a linear layer. Operands that are not packed, such as weights, are passed whole.
	AllTokens
	// ByRow runs the operator once per row, on that row at its own length. It suits operators that depend on a
	// token's row or position, such as attention and dropout. Operands that are not packed are split by row, too.
	ByRow
)

// A Layout says which tensors of a program are packed (stored without their sequences' padding), and how each
// operator runs on them.
type Layout struct {
	Positions int                    // T, the padded length
	Lengths   program.Value          // must be an output of the program, so that it stays in memory
	Packed    map[program.Value]bool // the packed tensors
	Modes     map[program.Value]Mode // by the operator's result
}

// Apply returns a copy of p whose operators skip the padding, each as its entry in l.Modes specifies. Only a
// program.CPU can run the copy.
func (l Layout) Apply(p *program.Program) *program.Program {
	applied := *p
	applied.Code = slices.Clone(p.Code)
	for i, c := range p.Code {
		if c.Op == nil || l.Modes[c.Out] == Padded {
			continue
		}
		t := &trimmed{Op: c.Op, mode: l.Modes[c.Out], positions: l.Positions, in: make([]op.View, len(c.In))}
		for _, v := range append(slices.Clip(c.In), c.Out) {
			t.tensors = append(t.tensors, tensor{packed: l.Packed[v], shape: slices.Clone(p.Tensors[v].Shape)})
		}
		applied.Code[i].Op, applied.Code[i].In = t, append(slices.Clip(c.In), l.Lengths)
	}
	return &applied
}

// trimmed wraps an operator so that it computes only the real tokens of its sequences, and skips the padding. It
// takes the sequence lengths as an extra last operand.
type trimmed struct {
	op.Op
	mode      Mode
	positions int
	tensors   []tensor // the operands, followed by the result

	in   []op.View // memory for call.In
	call op.Call   // the last call of Op
}

// tensor is an operand or the result of a trimmed operator.
type tensor struct {
	packed bool
	shape  op.Shape // memory for the shape of its view
}

// span is the part of a batch that one call of an operator computes.
type span struct {
	row           int // only for ByRow
	first, tokens int
}

// String names the operator in error messages.
func (t *trimmed) String() string { return "(" + op.Name(t.Op) + ")" }

// Run calls the wrapped operator once on all tokens or once per row, depending on t.mode. If the batch has no
// padding, Run passes it to the operator unchanged.
func (t *trimmed) Run(c *op.Call) {
	lengths := c.In[len(t.in)].Data
	tokens, capacity := total(lengths), len(lengths)*t.positions
	switch {
	case tokens == capacity:
		t.call = *c
		t.call.In = c.In[:len(t.in)]
		t.Op.Run(&t.call)
	case t.mode == AllTokens:
		t.run(c, span{tokens: tokens}, capacity)
	default:
		first := 0
		for row, length := range lengths {
			t.run(c, span{row: row, first: first, tokens: int(length)}, capacity)
			first += int(length)
		}
	}
}

// run calls the wrapped operator on the tokens that s selects, as a batch of one row. capacity is the batch size
// times the padded sequence length. The data that an operator saves for its backward pass must be proportional to
// the number of tokens.
func (t *trimmed) run(c *op.Call, s span, capacity int) {
	t.call = *c
	for i := range t.in {
		t.in[i] = t.view(t.tensors[i], c.In[i], s)
	}
	t.call.In, t.call.Out = t.in, t.view(t.tensors[len(t.in)], c.Out, s)
	saved := len(c.Saved) / capacity
	t.call.Saved = c.Saved[s.first*saved:][:s.tokens*saved]
	if samples := c.Draw.Samples; t.mode == ByRow {
		t.call.Draw.Samples = samples[min(s.row, len(samples)):min(s.row+1, len(samples))]
	}
	t.Op.Run(&t.call)
}

// view returns the part of v that belongs to a span.
func (t *trimmed) view(x tensor, v op.View, s span) op.View {
	switch {
	case x.packed:
		x.shape[0], x.shape[1] = 1, s.tokens
		width := x.shape[2:].Size()
		return op.View{Shape: x.shape, Data: v.Data[s.first*width:][:s.tokens*width]}
	case t.mode == ByRow:
		x.shape[0] = 1
		width := x.shape.Size()
		return op.View{Shape: x.shape, Data: v.Data[s.row*width:][:width]}
	}
	return v
}

// Finite implements op.Bounded. It reports whether the wrapped operator knows that its last result is finite. It is
// always false for an operator that runs once per row.
func (t *trimmed) Finite(*op.Call) bool {
	bounded, ok := t.Op.(op.Bounded)
	return ok && t.mode == AllTokens && bounded.Finite(&t.call)
}

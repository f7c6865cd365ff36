package graph

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// unreliableOps lists the operators for which gorgonia computes wrong values with some shapes or arguments.
var unreliableOps = []string{"sumOp", "maxOp", "byIndicesOp", "maxPoolOp", "avgPoolOp", "sparsemaxOp"}

var errWrongValues = errors.New("gorgonia computes wrong values")

// checkAgreement returns an error if gorgonia's values for n are not scale times gorun's values for exported.
// Weights trained on gorgonia's VM fit gorgonia's values, so the exported model would differ from the trained model.
func checkAgreement(n, exported *G.Node, scale float32) error {
	if !slices.Contains(unreliableOps, typeOf(n)) {
		return nil
	}
	operands := make([]op.View, len(childrenOf(n)))
	for i, child := range childrenOf(n) {
		period := 13 // small integers, whose sums are exact
		if i == 1 {  // indices
			period = operands[0].Shape[stockNode{n}.int("axis")]
		}
		operands[i] = op.View{Shape: op.Shape(child.Shape()), Data: make([]float32, child.Shape().TotalSize())}
		for j := range operands[i].Data {
			operands[i].Data[j] = float32((j*j + j/3 + 1) % period)
		}
	}
	want, err := evaluateRule(exported, operands)
	if err != nil {
		return err
	}
	for i := range want {
		want[i] *= scale
	}
	got, ran := evaluateOnGorgonia(n, operands)
	same := func(a, b float32) bool { return max(a-b, b-a) <= 1e-4*max(1, b) }
	if ran && !slices.EqualFunc(got, want, same) {
		return fmt.Errorf("%w for %s of %v", errWrongValues, stock[typeOf(n)].call, childrenOf(n)[0].Shape())
	}
	return nil
}

// evaluateRule computes n with gorun's operators.
func evaluateRule(n *G.Node, operands []op.View) ([]float32, error) {
	var l lowering
	memory := make(map[program.Value][]float32)
	in := make([]program.Value, len(operands))
	for i, x := range operands {
		in[i] = l.builder.External("operand", x.Shape)
		memory[in[i]] = x.Data
	}
	out, err := l.stock(n, in)
	if err != nil {
		return nil, err
	}
	l.builder.Want(out)
	pass, err := model.Plan(&l.builder, memory, []program.Value{out}, program.CPU{})
	if err == nil {
		err = pass.Run(op.Draw{}, nil)
	}
	if err != nil {
		return nil, err
	}
	return pass.Read(0)
}

// evaluateOnGorgonia computes n with gorgonia's own operator. It returns ran = false if that panics, in which case
// no model can have been trained with it.
func evaluateOnGorgonia(n *G.Node, operands []op.View) (values []float32, ran bool) {
	defer func() { ran = recover() == nil }()
	out, _ := op.Run(fallback{n}, operands...)
	return out.Data, true
}

package optest

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
)

// checkContract checks that o is comparable and deterministic, does not allocate, leaves its operands unchanged,
// and works in place if it claims to. It returns the shape of the result.
func checkContract(t testing.TB, o op.Op, operands []op.View, reads []float32) op.Shape {
	t.Helper()
	if o != o { // panics if o is not comparable
		t.Fatalf("%s is not equal to itself", op.Name(o))
	}
	shape, err := o.Shape(shapesOf(operands))
	if err != nil {
		t.Fatal(err)
	}
	before := make([][]float32, len(operands))
	for i, v := range operands {
		if len(v.Data) != v.Shape.Size() {
			t.Fatalf("operand %d has %d elements for shape %v", i, len(v.Data), v.Shape)
		}
		before[i] = slices.Clone(v.Data)
	}
	c := call(o, operands, reads)
	o.Run(c)
	first := slices.Clone(c.Out.Data)
	if n := testing.AllocsPerRun(3, func() { o.Run(c) }); n > 0 {
		t.Errorf("%s of %v allocates %v times per run", op.Name(o), shapesOf(operands), n)
	}
	for i := range c.Out.Data {
		c.Out.Data[i] = 7
	}
	o.Run(c)
	same(t, o, "a second run", c.Out.Data, first)
	for i, v := range operands {
		same(t, o, "an operand after the run", v.Data, before[i])
	}
	if _, ok := o.(op.InPlace); ok {
		if operands[0].Shape.Size() != shape.Size() {
			t.Fatalf("%s is InPlace, but its result has shape %v and its first operand %v", op.Name(o), shape, operands[0].Shape)
		}
		in := slices.Clone(operands)
		in[0].Data = slices.Clone(in[0].Data)
		c := call(o, in, reads)
		c.Out.Data = in[0].Data
		o.Run(c)
		same(t, o, "a run in place", c.Out.Data, first)
	}
	return shape
}

func same(t testing.TB, o op.Op, what string, got, want []float32) {
	t.Helper()
	for i, w := range want {
		if math.Float32bits(got[i]) != math.Float32bits(w) {
			t.Fatalf("%s: %s has %v at %d, the first had %v", op.Name(o), what, got[i], i, w)
		}
	}
}

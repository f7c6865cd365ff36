package graph

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/program"
)

// Rounding what products multiply changes gradients by as little as the numbers have bits, and
// by something where the processor can do it.
func TestBFloat16(t *testing.T) {
	exact, rounded := roundedGradients(t, program.CPU{}), roundedGradients(t, program.CPU{BFloat16: true})
	for i := range exact {
		if off := apart(rounded[i], exact[i]); !(off <= 0.02) || (off > 0) != gemm.Rounds() {
			t.Errorf("gradient %d differs by %.4f of its size, on a processor that rounds: %t", i, off, gemm.Rounds())
		}
	}
}

// roundedGradients are those of a network with products that are large enough to be rounded.
func roundedGradients(t *testing.T, on program.Device) [][]float32 {
	t.Helper()
	const rows = 64
	net := nn.Net{Input: nn.Shape{100}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Linear{Out: 80}, nn.ReLU{}, nn.Linear{Out: 60}, nn.ReLU{}, nn.Linear{Out: 10},
	}}
	m, err := Of(net)
	if err == nil {
		err = m.ComputeOn(on)
	}
	if err == nil {
		err = m.Compile(rows)
	}
	if err != nil {
		t.Fatal(err)
	}
	if says := strings.Contains(m.Notice(), "bfloat16"); says != (on == program.Device(program.CPU{BFloat16: true}) && !gemm.Rounds()) {
		t.Errorf("on %+v the model says %q", on, m.Notice())
	}
	x, labels := kernels.As[float32](m.Inputs()[0].Data), kernels.As[float32](m.Inputs()[1].Data)
	for i := range x {
		x[i] = float32(i*7919%1000)/500 - 1
	}
	for i := range labels {
		labels[i] = float32(i % 10)
	}
	all := make([][]float32, len(m.Params()))
	if _, err := m.Backward(func(param int, grad []float32) { all[param] = slices.Clone(grad) }); err != nil {
		t.Fatal(err)
	}
	if err := m.ComputeOn(program.CPU{}); err != nil { // which gives a GPU's memory back
		t.Error(err)
	}
	return all
}

// apart is by how much of its size a gradient is off.
func apart(got, want []float32) float64 {
	var size, off float64
	for i, v := range want {
		size += float64(v * v)
		off += math.Pow(float64(v-got[i]), 2)
	}
	return math.Sqrt(off / size)
}

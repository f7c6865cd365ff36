//go:build gpu

package graph

import (
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// Let and the batch size reach a step that the GPU replays, and Read gets its results.
func TestGorgoniasHabitsOnGPU(t *testing.T) {
	const steps = 4
	var results [2][][]float32
	for i, on := range []program.Device{program.CPU{}, openGPU(t)} {
		var factor *G.Node
		var read G.Value
		m, err := New(withLoss(func(l *layer) *G.Node {
			factor = G.NewScalar(l.g, l.dt, G.WithName("factor"), G.WithValue(float32(1)))
			scale, bias := Param(l.g, "scale", Fill(2), 1, 3), Param(l.g, "bias", Zeros(), 1, 3)
			y, _, _, _, err := G.BatchNorm(G.Must(G.Dropout(l.z, 0.25)), scale, bias, 0.1, 1e-3)
			l.z = G.Must(G.Mul(G.Must(y, err), factor))
			G.Read(l.z, &read)
			return G.Must(G.Add(G.Must(G.Sum(l.errors())), l.penalty()))
		}).build)
		if err == nil {
			err = errors.Join(m.ComputeOn(on), m.Compile(5))
		}
		if err != nil || m.Notice() != "" {
			t.Fatalf("%v, or a notice", err)
		}
		feed(m, 0)
		for step := range steps {
			if err := G.Let(factor, float32(step+1)); err != nil {
				t.Fatal(err)
			}
			m.SetBatchSize(5 + step)
			loss, grads := gradients(t, m)
			results[i] = append(results[i], []float32{float32(loss)}, grads[0], read.Data().([]float32))
		}
		if err := m.ComputeOn(program.CPU{}); err != nil {
			t.Fatal(err)
		}
	}
	for k, want := range results[0] {
		if got := results[1][k]; !(approx.MaxRelDiff(got, want, 1) < 1e-3) {
			t.Errorf("step %d: the GPU has %v, the CPU %v", k/3, got, want)
		}
	}
}

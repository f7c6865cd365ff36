//go:build gpu

package device_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
)

// A loopBody is what a program has after a step.
type loopBody struct {
	*worker.Session
	model *model.Model
	kept  []worker.Tensor // from a call of Params before the loop
	step  int             // counts from 1
}

func clip(params []worker.Tensor, limit float32) {
	for _, p := range params {
		x := kernels.As[float32](p.Data)
		for i := range x {
			x[i] = min(max(x[i], -limit), limit)
		}
	}
}

const initialLimit = 0.1

// trainWithBody returns a program that clips its initial weights, and calls body after each step.
func trainWithBody(steps int, body func(loopBody, *result)) func(context.Context, *worker.State) (result, error) {
	return func(ctx context.Context, st *worker.State) (r result, err error) {
		err = worker.Run(ctx, st, func(ctx context.Context, s *worker.Session) error {
			kept := st.Model.Params()
			clip(kept, initialLimit)
			for step := range s.Steps(worker.Sampler{Samples: 2, Batch: 2, Epochs: steps}) {
				if _, err := s.Train(step, readSample); err != nil {
					return err
				}
				body(loopBody{s, st.Model.(*model.Model), kept, step.Number + 1}, &r)
			}
			if s.Rank() == 0 {
				r.weights = trainedWeights(s)
			}
			return s.Err()
		})
		return r, err
	}
}

func TestLoopBodyChangesWeightsOnGPU(t *testing.T) {
	evaluate := func(b loopBody, r *result) { _ = r.evaluate(t.Context(), b.Session) } // Session.Err has the error
	saved := filepath.Join(t.TempDir(), "model.safetensors")
	selectDevice(t, "cpu", "false")
	must(t, worker.Run(t.Context(), mlp(t), func(_ context.Context, s *worker.Session) error { return s.Save(saved) }))
	bodies := map[string]func(loopBody, *result){
		"Params":      func(b loopBody, _ *result) { clip(b.model.Params(), initialLimit) },
		"kept memory": func(b loopBody, _ *result) { clip(b.kept, initialLimit) },
		"kept memory, once": func(b loopBody, _ *result) {
			if b.step == 3 {
				clip(b.kept, 0.05)
			}
		},
		"once, then Evaluate": func(b loopBody, r *result) {
			if b.step == 3 {
				clip(b.model.Params(), 0.05)
				evaluate(b, r)
			}
		},
		"kept memory, then Evaluate": func(b loopBody, r *result) {
			if clip(b.kept, 0.05); b.step == 1 {
				evaluate(b, r)
			}
		},
		"Load": func(b loopBody, _ *result) {
			if b.step == 2 {
				if err := b.model.Load(saved, model.Part{}); err != nil {
					t.Error(err)
				}
			}
		},
	}
	for name, body := range bodies {
		program := trainWithBody(4, body)
		base := mlp.with(watched).with(func(st *worker.State) { st.ResidentWeights = !strings.HasPrefix(name, "kept") })
		selectDevice(t, "cpu", "false")
		want, err := program(t.Context(), base(t))
		must(t, err)
		selectDevice(t, "cuda", "true")
		for kind, run := range map[string]func() (result, error){
			"replica":        func() (result, error) { return program(t.Context(), base(t)) },
			"ShardOptimizer": func() (result, error) { return program(t.Context(), base.with(shardOptimizer)(t)) },
			"Split":          func() (result, error) { return runTwoRanks(t, base.with(split), program) },
			"Stages":         func() (result, error) { return runTwoRanks(t, base.with(stages), program) },
		} {
			got, err := run()
			if err != nil {
				t.Fatalf("%s, %s: %v", name, kind, err)
			}
			if d := approx.MaxRelDiff(slices.Concat(got.weights, got.outputs[0]), slices.Concat(want.weights, want.outputs[0]), 0); !(d < 1e-4) {
				t.Errorf("%s, %s: the weights and outputs differ from the CPU's by %g", name, kind, d)
			}
		}
	}
}

package pretrained

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// saveInParts trains on a rank for each part, and saves after the loop or within it.
func (c tuning) saveInParts(parts int, dir string, within bool) error {
	job := seattest.Job{Ranks: parts, Main: func(ctx context.Context) error {
		f, err := Open(tiny(c.model))
		if err != nil {
			return err
		}
		defer f.Close()
		f.Length = 8
		m, err := model.Of(f.Net(c.adapters...))
		if err != nil {
			return err
		}
		state := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.02), Split: parts}
		return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: samples{}, Batch: 4, Epochs: 2}) {
				if _, err := s.Train(step); err != nil {
					return err
				}
				if within && s.Rank() == 0 {
					return f.Save(s, dir)
				}
			}
			return f.Save(s, dir)
		})
	}}
	return job.Run()
}

func TestADividedModelSavesWhatOneRankDoes(t *testing.T) {
	for _, name := range []string{"gpt2", "gpt2 lora"} {
		one, two, never := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "never")
		fine(t, tunings[name].saveInParts(1, one, false))
		fine(t, tunings[name].saveInParts(2, two, false))
		of := func(dir string) []float32 { return answers(t, built(t, opened(t, dir).Net())) }
		if d, learnt := approx.MaxRelDiff(of(two), of(one), 0), approx.MaxRelDiff(of(tiny("gpt2")), of(one), 0); !(d < 1e-5) || !(learnt > 1e-4) {
			t.Errorf("%s: the answers differ by %g, and from those before training by %g", name, d, learnt)
		}
		// It has no weights then, and must not save the untrained ones.
		err := tunings[name].saveInParts(2, never, true)
		if _, saved := os.Stat(never); err == nil || !strings.Contains(err.Error(), "inside a loop over Steps") || saved == nil {
			t.Errorf("%s: %v, want a refusal and no folder", name, err)
		}
	}
}

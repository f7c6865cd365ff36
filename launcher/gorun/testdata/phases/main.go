// Command phases pretrains a model and then fine-tunes it on two folds, each in its own phase. Its last line
// depends on all phases. It can inject one fault.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	folds  = flag.Int("folds", 2, "phases after the first")
	stages = flag.Int("stages", 1, "pipeline stages in the phases after the first")
	reuse  = flag.Bool("reuse", false, "all phases have one State")
	fault  = flag.String("fault", "", "kill, cancel or error")
	at     = flag.String("at", "", "PHASE/STEP, PHASE/end or PHASE/between, at which one process has the fault")
)

// cancel cancels the context that Run is called with.
var cancel context.CancelFunc

func main() { worker.Main(train) }

// strike injects the fault if the program has reached the point named by -at and no other process has injected it.
func strike(phase int, place any) error {
	if *at != fmt.Sprint(phase, "/", place) || os.Mkdir("struck", 0o700) != nil {
		return nil
	}
	switch *fault {
	case "kill":
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "cancel":
		cancel()
		return nil
	}
	return worker.BadInput(errors.New("a file is missing"))
}

func data(seed int) worker.Row {
	return func(i int, in ...[]float32) error {
		for j := range in[0] {
			in[0][j] = float32(math.Sin(float64(i*131 + j*17 + seed)))
		}
		in[1][0] = in[0][0] - float32(seed)*in[0][1]
		return nil
	}
}

func newState(stages int) (*worker.State, error) {
	m, err := model.Of(nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Seed: 1, Layer: nn.Sequential{nn.Linear{Out: 8}, nn.ReLU{}, nn.Linear{Out: 1}}})
	return &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: worker.WarmUp(5, worker.Constant(0.01)), Stages: stages}, err
}

// fit trains for 20 steps on one data set and for 10 on another, and returns a score.
func fit(s *worker.Session, phase int) (float64, error) {
	for i, sampler := range []worker.Sampler{{Samples: 80, Batch: 8, Epochs: 2, Seed: 1}, {Samples: 60, Batch: 6, Epochs: 1, Seed: 2}} {
		for step := range s.Steps(sampler) {
			if err := strike(phase, step.Number); err != nil {
				return 0, err
			}
			if _, err := s.Train(step, data(phase+i)); err != nil {
				return 0, err
			}
		}
	}
	score, err := s.Evaluate(40, data(phase), func(_ int, out []float32) float64 { return float64(out[0] * out[0]) })
	if err != nil {
		return 0, err
	}
	s.Log("phase %d is scored", phase)
	return score, strike(phase, "end")
}

func train(ctx context.Context) error {
	ctx, cancel = context.WithCancel(ctx)
	defer cancel()
	var scores []float64
	var pretrained [][]byte
	var st *worker.State
	for phase := range 1 + *folds {
		if st == nil || !*reuse {
			var err error
			if st, err = newState(1 + min(phase, 1)*(*stages-1)); err != nil {
				return err
			}
			for i, values := range pretrained {
				copy(st.Model.Params()[i].Data.Bytes, values)
			}
		}
		var score float64
		err := worker.Run(ctx, st, func(_ context.Context, s *worker.Session) (err error) {
			if score, err = fit(s, phase); err == nil && phase == *folds {
				s.Summary("scores %.3f", append(slices.Clone(scores), score))
			}
			return err
		})
		if err != nil {
			return err
		}
		scores = append(scores, score)
		for _, p := range st.Model.Params() {
			if phase == 0 {
				pretrained = append(pretrained, slices.Clone(p.Data.Bytes))
			}
		}
		if err := strike(phase, "between"); err != nil {
			return err
		}
	}
	fmt.Printf("scores %.3f\n", scores)
	return nil
}

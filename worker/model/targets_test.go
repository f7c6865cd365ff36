package model_test

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// torchRun is a training with ignored targets, as scripts/fixtures/ignoredtargets.py records it. Each epoch is one
// batch of five samples, and the last batch is the validation data. The third batch has no target at all.
type torchRun struct {
	Inputs, Targets [][]float32 // by batch
	Initial, Final  [][]float32 // by parameter
	Losses, Norms   []float64   // by step
	Validation      []float64   // loss and accuracy
}

func readTorchRun(t *testing.T, name string) *torchRun {
	t.Helper()
	var runs map[string]*torchRun
	text, err := os.ReadFile("testdata/ignored.json")
	if err == nil {
		err = json.Unmarshal(text, &runs)
	}
	if err != nil {
		t.Fatal(err)
	}
	return runs[name]
}

func (*torchRun) Len() int { return 5 }

func (r *torchRun) Row(sample int, inputs ...[]float32) error {
	return r.RowIn(len(r.Losses), sample, inputs...)
}

func (r *torchRun) RowIn(epoch, sample int, inputs ...[]float32) error {
	copy(inputs[0], r.Inputs[epoch][sample*len(inputs[0]):])
	copy(inputs[1], r.Targets[epoch][sample*len(inputs[1]):])
	return nil
}

func tokenClassifier() nn.Net {
	return nn.Net{Input: nn.Shape{4}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: 7, Width: 4}, nn.Linear{Out: 4, Transposed: true}, nn.Tanh{}, nn.Linear{Out: 7, Transposed: true},
	}}
}

// normedClassifier has one target per row. Rows without a target still count in the batch norm's statistics.
func normedClassifier() nn.Net {
	return nn.Net{Input: nn.Shape{1, 2, 2}, Loss: nn.CrossEntropy{}, SyncBatchNorm: true, Layer: nn.Sequential{
		nn.BatchNorm2D{}, nn.Flatten{}, nn.Linear{Out: 7, Transposed: true},
	}}
}

// repeat trains net as torch has, and compares all results. If kill is set, rank 1 is lost after the third step.
// With 0 ranks it runs without a launcher, on the device that the environment names. It returns the device
// that rank 0 trained on.
func (r *torchRun) repeat(t *testing.T, net nn.Net, ranks int, options worker.State, kill bool) (device string) {
	t.Helper()
	check := func(what string, at int, got, want float64) {
		if !approx.Close(got, want, 2e-5) {
			t.Errorf("%s %d is %v, and in torch %v", what, at, got, want)
		}
	}
	var killed sync.Once
	j := &seattest.Job{Ranks: ranks}
	j.Heard = func(j *seattest.Job, report control.Report) {
		if kill && report.Step == 3 {
			killed.Do(func() { j.Kill(1) })
		}
		if !kill { // a later generation reports a step without its details
			check("the gradient norm of step", report.Step, report.GradNorm, r.Norms[report.Step-1])
			if report.NoLoss != (report.Step == 3) {
				t.Errorf("step %d is reported with NoLoss %v", report.Step, report.NoLoss)
			}
		}
	}
	j.Main = func(ctx context.Context) error {
		m, err := model.Of(net)
		if err != nil {
			return err
		}
		for i, p := range m.Params() {
			copy(kernels.As[float32](p.Data), r.Initial[i])
		}
		st := options
		st.Model, st.Optimizer, st.Rate, st.ClipNorm = m, &optimizer.SGD{Momentum: 0.5}, worker.Constant(0.3), 1.5
		st.Validation = worker.Validation{Data: r, Metrics: worker.Metrics{
			"accuracy": worker.Accuracy,
			"answered": func(_, target []float32) float64 { return float64(min(max(target[0]+1, 0), 1)) },
		}}
		return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: r, Batch: 5, Epochs: len(r.Losses)}) {
				loss, err := s.Train(step)
				if err != nil {
					return err
				}
				check("the loss of step", step.Number+1, loss, r.Losses[step.Number])
			}
			if s.Err() != nil || s.Rank() != 0 {
				return s.Err()
			}
			device = s.Device()
			got := s.Validated()
			check("the validation loss after step", len(r.Losses), got[worker.ValidationLoss], r.Validation[0])
			check("the accuracy after step", len(r.Losses), got["accuracy"], r.Validation[1])
			if a := got["answered"]; !(a > 0 && a < 1) {
				t.Errorf("%v of the samples have a target: want a program's own metric averaged over all samples", a)
			}
			trained := s.Trained()
			for i, want := range r.Final[:min(len(r.Final), len(trained))] {
				if d := approx.MaxRelDiff(kernels.As[float32](trained[i].Data), want, 1); !(d < 2e-5) {
					t.Errorf("%s differs from torch's by %g", trained[i].Name, d)
				}
			}
			return s.Err()
		})
	}
	run := j.Run
	if ranks == 0 {
		run = func() error { return j.Main(t.Context()) }
	}
	if err := run(); err != nil || device == "" {
		t.Fatalf("the job has not finished: %v", err)
	}
	return device
}

func TestTheLossIsTheMeanOverTargetsThatCount(t *testing.T) {
	tokens := readTorchRun(t, "tokens")
	for name, c := range map[string]struct {
		ranks int
		state worker.State
		kill  bool
	}{
		"one rank":            {ranks: 1},
		"uneven shares":       {ranks: 3},
		"empty shares":        {ranks: 7},
		"accumulation":        {ranks: 2, state: worker.State{Accumulate: 2}},
		"recomputation":       {ranks: 2, state: worker.State{Recompute: true}},
		"tensor parallel":     {ranks: 5, state: worker.State{Split: 2}},
		"pipeline":            {ranks: 4, state: worker.State{Stages: 2, Accumulate: 3}},
		"zero-bubble":         {ranks: 4, state: worker.State{Stages: 2, Split: 2, Pipeline: topology.ZeroBubble}},
		"sharded optimizer":   {ranks: 5, state: worker.State{ShardOptimizer: true}},
		"sharded parameters":  {ranks: 3, state: worker.State{ShardParameters: true}},
		"lost rank":           {ranks: 3, kill: true},
		"lost shard":          {ranks: 3, state: worker.State{ShardParameters: true}, kill: true},
		"lost pipeline stage": {ranks: 2, state: worker.State{Stages: 2, SecondCopy: true}, kill: true},
	} {
		t.Run(name, func(t *testing.T) { tokens.repeat(t, tokenClassifier(), c.ranks, c.state, c.kill) })
	}
	t.Run("one target per row", func(t *testing.T) {
		readTorchRun(t, "rows").repeat(t, normedClassifier(), 2, worker.State{}, false)
	})
	t.Run("sum of cross-entropies", func(t *testing.T) {
		net := tokenClassifier()
		net.Loss = composite(func(b *nn.Builder, entropy, _ nn.Value) nn.Value {
			return b.Op(op.Add{}, b.Op(op.Scale{By: 0.25}, entropy), b.Op(op.Scale{By: 0.75}, entropy))
		})
		tokens.repeat(t, net, 2, worker.State{}, false)
	})
}

// composite is a loss that is computed from the cross-entropy and the output.
type composite func(b *nn.Builder, entropy, output nn.Value) nn.Value

func (composite) Target(output nn.Shape) nn.Shape { return nn.CrossEntropy{}.Target(output) }

func (c composite) Apply(b *nn.Builder, output, target nn.Value) nn.Value {
	return c(b, nn.CrossEntropy{}.Apply(b, output, target), output)
}

func TestOtherTermsOfALossCountForRowsWithoutTargets(t *testing.T) {
	m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: nn.Linear{Out: 2}, Loss: composite(func(b *nn.Builder, entropy, output nn.Value) nn.Value {
		return b.Op(op.Add{}, entropy, b.Op(op.Sum{Axes: op.DimsOf(1)}, output))
	})})
	if err == nil {
		err = m.Compile(1)
	}
	if err != nil {
		t.Fatal(err)
	}
	kernels.As[float32](m.Inputs()[1].Data)[0] = -1
	var bias []float32
	_, err = m.Backward(func(param int, grad []float32) {
		if param == 1 {
			bias = slices.Clone(grad)
		}
	})
	if err != nil || !slices.Equal(bias, []float32{1, 1}) {
		t.Errorf("the gradient of the bias is %v (%v), want [1 1]", bias, err)
	}
}

package model_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// digits is so many samples of random whole numbers below 7.
type digits int

func (d digits) Len() int { return int(d) }

func (d digits) Row(sample int, inputs ...[]float32) error {
	r := rand.New(rand.NewPCG(uint64(sample), uint64(d)))
	for _, in := range inputs {
		for i := range in {
			in[i] = float32(r.IntN(7))
		}
	}
	return nil
}

// lentRun is a job that trains a network with all that has to work beside ShardParameters, and what came of it.
type lentRun struct {
	net     nn.Net
	epochs  int
	sharded bool
	change  func(st *worker.State)
	job     seattest.Job

	mu      sync.Mutex
	numbers map[string]float64 // by what they are
}

func smallGPT() nn.Net {
	return nn.Net{Input: nn.Shape{4}, Layer: nn.GPT{Vocabulary: 7, Width: 8, Heads: 2, Blocks: 2}, Loss: nn.CrossEntropy{}}
}

func (r *lentRun) note(value float64, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.numbers[fmt.Sprintf(format, args...)] = value
}

func (r *lentRun) run(t *testing.T) *lentRun {
	t.Helper()
	r.numbers = map[string]float64{}
	r.job.Main = func(ctx context.Context) error {
		m, err := model.Of(r.net)
		if err != nil {
			return err
		}
		st := &worker.State{
			Model: m, Optimizer: &optimizer.AdamW{Epsilon: 1e-3}, Rate: worker.Constant(0.01), ClipNorm: 0.5, BucketBytes: 600,
			Validation: worker.Validation{Data: digits(13), Every: 2, KeepBest: true, Maximize: worker.ValidationLoss}, ShardParameters: r.sharded,
		}
		if r.change != nil {
			r.change(st)
		}
		return worker.Run(ctx, st, func(ctx context.Context, s *worker.Session) error {
			if err := r.train(ctx, s); err != nil || s.Rank() != 0 {
				return err
			}
			return r.predict(m)
		})
	}
	if err := r.job.Run(); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *lentRun) train(_ context.Context, s *worker.Session) error {
	for step := range s.Steps(worker.Sampler{Data: digits(48), Batch: 12, Epochs: r.epochs}) {
		loss, err := s.Train(step)
		if err != nil {
			return err
		}
		r.note(loss, "the loss of step %d", step.Number)
		r.note(s.Validated()[worker.ValidationLoss], "the validation after step %d", step.Number)
	}
	score, err := s.Evaluate(13, digits(13).Row, func(_ int, output []float32) float64 { return float64(output[1]) })
	if err != nil || s.Rank() != 0 {
		return err
	}
	r.note(score, "the score")
	for _, tensor := range s.Trained() {
		for i, v := range kernels.As[float32](tensor.Data) {
			r.note(float64(v), "%s[%d]", tensor.Name, i)
		}
	}
	return s.Err()
}

// predict calls the model itself, as a program may on rank 0 after its loop.
func (r *lentRun) predict(m *model.Model) error {
	if err := m.Compile(1); err != nil {
		return err
	}
	clear(m.Inputs()[0].Data.Bytes)
	out, err := m.Forward()
	if err == nil {
		r.note(float64(kernels.As[float32](out.Data)[0]), "the prediction")
	}
	return err
}

// follows compares all numbers but those of so many steps that an earlier job has done.
func (r *lentRun) follows(t *testing.T, want *lentRun, earlier int) {
	t.Helper()
	if len(r.numbers) != len(want.numbers)-2*earlier {
		t.Errorf("%d numbers, want %d", len(r.numbers), len(want.numbers)-2*earlier)
	}
	for what, got := range r.numbers {
		if !approx.Equal(got, want.numbers[what], 1e-5) {
			t.Fatalf("%s is %v, and %v on one rank", what, got, want.numbers[what])
		}
	}
}

func TestShardedParametersFollowOneRank(t *testing.T) {
	normed := nn.Net{Input: nn.Shape{2, 3, 3}, Loss: nn.CrossEntropy{}, SyncBatchNorm: true, Layer: nn.Sequential{
		nn.Conv2D{Out: 4, Kernel: 2}, nn.SiLU{}, nn.BatchNorm2D{}, nn.Flatten{}, nn.Linear{Out: 12}, nn.Tanh{}, nn.Linear{Out: 7},
	}}
	for name, net := range map[string]nn.Net{"GPT": smallGPT(), "batch norm": normed} {
		want := (&lentRun{net: net, epochs: 3, job: seattest.Job{Ranks: 1}}).run(t)
		for _, ranks := range []int{1, 2, 3, 6} {
			t.Run(fmt.Sprint(name, " on ", ranks), func(t *testing.T) {
				r := &lentRun{net: net, epochs: 3, sharded: true, job: seattest.Job{Ranks: ranks}}
				if name == "GPT" && ranks == 3 {
					r.change = func(st *worker.State) { st.Accumulate, st.Recompute = 2, true }
				}
				r.run(t).follows(t, want, 0)
			})
		}
	}
}

// Without checkpoints, a job loses a rank, shrinks to one, grows, and loses another.
func TestShardedParametersOutliveKillsAndResizes(t *testing.T) {
	want := (&lentRun{net: smallGPT(), epochs: 5, job: seattest.Job{Ranks: 1}}).run(t)
	for victim := range 4 {
		events := []func(j *seattest.Job){
			func(j *seattest.Job) { j.Kill(victim) }, func(j *seattest.Job) { j.Resize(1) },
			func(j *seattest.Job) { j.Resize(5) }, func(j *seattest.Job) { j.Kill(victim) },
		}
		var mu sync.Mutex
		r := &lentRun{net: smallGPT(), epochs: 5, sharded: true, job: seattest.Job{Ranks: 4}}
		r.job.Heard = func(j *seattest.Job, report control.Report) {
			mu.Lock()
			due := len(events) > 0 && report.Step >= 2+4*(4-len(events)) && report.Generation == j.Generation()
			if due {
				events[0](j)
				events = events[1:]
			}
			mu.Unlock()
			if due {
				<-time.After(time.Millisecond) // of simulated time, which passes when all ranks have heard of it
			}
		}
		synctest.Test(t, func(t *testing.T) { r.run(t) })
		r.follows(t, want, 0)
		if len(events) > 0 {
			t.Errorf("%d events never came", len(events))
		}
	}
}

// A checkpoint has whole tensors: it is resumed at any size, with ShardParameters or without.
func TestCheckpointsOfShardedParameters(t *testing.T) {
	want, dir := (&lentRun{net: smallGPT(), epochs: 4, job: seattest.Job{Ranks: 1}}).run(t), t.TempDir()
	var r *lentRun
	for k, ranks := range []int{2, 5, 1, 3} {
		r = (&lentRun{net: smallGPT(), epochs: k + 1, sharded: k%2 == 1, job: seattest.Job{Ranks: ranks, Saves: control.Checkpointing{Dir: dir, Every: 3, Resume: true}}}).run(t)
	}
	r.follows(t, want, 12)
}

func TestWhatShardParametersRefuses(t *testing.T) {
	type plain struct{ worker.Model }
	for want, change := range map[string]func(st *worker.State){
		"not a ShardableModel": func(st *worker.State) { st.Model = plain{st.Model} },
		"inside a loop":        func(*worker.State) {},
	} {
		job := seattest.Job{Ranks: 2, Main: func(ctx context.Context) error {
			m, err := model.Of(smallGPT())
			if err != nil {
				return err
			}
			st := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.01), ShardParameters: true}
			change(st)
			return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
				for step := range s.Steps(worker.Sampler{Data: digits(8), Batch: 4, Epochs: 1}) {
					if _, err := s.Train(step); err != nil {
						return err
					}
					if err := s.Save(filepath.Join(t.TempDir(), "model")); err != nil {
						return err
					}
				}
				return s.Err()
			})
		}}
		if err := job.Run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want a refusal that says %q", err, want)
		}
	}
}

// residentBytes is what this process has in memory.
func residentBytes(t *testing.T) int {
	text, err := os.ReadFile("/proc/self/statm")
	var size, pages int
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &pages)
	}
	if err != nil {
		t.Error(err)
	}
	return pages * os.Getpagesize()
}

// Ranks are goroutines here, so a rank's resident memory is its share of what the process gains.
func TestResidentMemoryFallsWithTheRanks(t *testing.T) {
	testsize.Long(t)
	info, _ := debug.ReadBuildInfo()
	if _, err := os.Stat("/proc/self/statm"); err != nil || slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("it takes Linux, without the race detector's memory")
	}
	const layers, width = 48, 256
	const parameters = 4 * layers * width * width // bytes
	net := nn.Net{Input: nn.Shape{width}, Loss: nn.SquaredError{}, Layer: slices.Repeat(nn.Sequential{nn.Linear{Out: width, Init: nn.Fill(1.0 / width)}}, layers)}
	for _, ranks := range []int{2, 8} {
		debug.FreeOSMemory()
		before, each := residentBytes(t), 0
		job := seattest.Job{Ranks: ranks, Main: func(ctx context.Context) error {
			m, err := model.Of(net)
			if err != nil {
				return err
			}
			st := &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: worker.Constant(1e-6), BucketBytes: 1, ShardParameters: true}
			return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
				for step := range s.Steps(worker.Sampler{Data: digits(ranks), Batch: ranks, Epochs: 1}) {
					if _, err := s.Train(step); err != nil {
						return err
					}
					if _, err := s.Mean(0, 1); err == nil && s.Rank() == 0 { // all have touched all that they need
						each = (residentBytes(t) - before) / ranks
					}
				}
				return s.Err()
			})
		}}
		if err := job.Run(); err != nil {
			t.Fatal(err)
		}
		// Two copies of parameters, gradients and both moments. The window, the program and the mesh take
		// less than a rank would that kept all parameters.
		state := 2 * 4 * parameters / ranks
		t.Logf("%d ranks: %d KiB each, %d of them state", ranks, each>>10, state>>10)
		if each >= state+parameters || each < state/2 {
			t.Errorf("each of %d ranks has %d KiB, want %d and less than %d more", ranks, each>>10, state>>10, parameters>>10)
		}
	}
}

package model

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

const stagedWords = 11

func stagedGPT(blocks int) nn.Net {
	return nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.GPT{Vocabulary: stagedWords, Width: 8, Heads: 2, Blocks: blocks, Dropout: 0.1}}
}

func stagedTied() nn.Net {
	block := nn.TransformerBlock{Heads: 2}
	return nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Name("token", nn.Embedding{Vocabulary: stagedWords, Width: 8, Init: nn.Normal(0.1)}), block, block, nn.Linear{Out: stagedWords, Tied: "token.weight"},
	}}
}

func stagedResNet() nn.Net {
	return nn.Net{Input: nn.Shape{1, 4, 4}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Conv2D{Out: 3, Kernel: 3, Padding: 1}, nn.BatchNorm2D{}, nn.ReLU{}, nn.BasicBlock{Out: 3}, nn.BasicBlock{Out: 3}, nn.Flatten{}, nn.Linear{Out: stagedWords},
	}}
}

type stagedData struct{}

func (stagedData) Len() int { return 7 }

func (stagedData) Row(sample int, inputs ...[]float32) error {
	for k, in := range inputs {
		for i := range in {
			in[i] = float32((sample*sample + 3*(i+k)) % stagedWords)
		}
	}
	return nil
}

// stagedCurve is the losses of four steps with padded micro-batches, then an evaluation and a validation.
func stagedCurve(t *testing.T, net nn.Net, ranks int, st worker.State, frozen ...string) []float64 {
	t.Helper()
	curve := stagedJob(t, &seattest.Job{Ranks: ranks}, net, st, frozen)
	if len(curve) != 6 {
		t.Fatalf("the curve is %v, want 4 losses and 2 scores", curve)
	}
	return curve
}

// stagedJob is that curve, as far as the job's last generation has computed it.
func stagedJob(t *testing.T, job *seattest.Job, net nn.Net, st worker.State, frozen []string) (curve []float64) {
	t.Helper()
	var mu sync.Mutex
	job.Main = func(ctx context.Context) error {
		m, err := Of(net)
		if err == nil && frozen != nil {
			err = m.Freeze(frozen...)
		}
		if err != nil {
			return err
		}
		st := st
		st.Model, st.Optimizer, st.Rate, st.Accumulate = m, &optimizer.SGD{Momentum: 0.9}, worker.Constant(0.02), 4
		st.Validation.Data = stagedData{}
		return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) error {
			var own []float64
			for step := range s.Steps(worker.Sampler{Samples: 20, Batch: 10, Epochs: 2, Seed: 1}) {
				loss, err := s.Train(step, stagedData{}.Row)
				if err != nil {
					return err
				}
				own = append(own, loss)
			}
			score, err := s.Evaluate(7, stagedData{}.Row, func(_ int, out []float32) float64 { return float64(out[1]) })
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				return err
			}
			curve = append(own, score)
			for _, v := range s.Validated() {
				curve = append(curve, v)
			}
			return nil
		})
	}
	must(t, job.Run())
	return curve
}

func TestStagesHaveTheLossOfOneRank(t *testing.T) {
	testsize.Long(t)
	for _, c := range []struct {
		name            string
		net             nn.Net
		frozen          []string
		replicas, split int
		within          float64
	}{
		{"GPT", stagedGPT(3), nil, 1, 1, 0},
		{"batch norms", stagedResNet(), nil, 1, 1, 0},
		{"frozen", stagedGPT(3), []string{"token", "position", "blocks"}, 1, 1, 0},
		{"tied", stagedTied(), nil, 1, 1, 1e-5},
		{"replicas in parts", stagedGPT(3), nil, 2, 2, 1e-5},
	} {
		want := stagedCurve(t, c.net, 1, worker.State{}, c.frozen...)
		for i, kind := range []topology.PipelineKind{topology.OneForwardOneBackward, topology.GPipe, topology.Interleaved, topology.ZeroBubble} {
			st := worker.State{Stages: 2 + i%2, Split: c.split, Pipeline: kind, Recompute: i >= 2}
			t.Run(fmt.Sprint(c.name, " ", kind), func(t *testing.T) {
				got := stagedCurve(t, c.net, c.replicas*c.split*st.Stages, st, c.frozen...)
				if !slices.EqualFunc(got, want, func(a, b float64) bool { return approx.Close(a, b, c.within) }) {
					t.Errorf("%v, want %v", got, want)
				}
			})
		}
	}
}

func TestStagesSurviveALostRank(t *testing.T) {
	want := stagedCurve(t, stagedTied(), 1, worker.State{})[5]
	for _, victim := range []int{0, 3} {
		var once sync.Once
		job := &seattest.Job{Ranks: 4, Heard: func(j *seattest.Job, r control.Report) {
			if r.Step == 1 {
				once.Do(func() { j.Kill(victim) })
			}
		}}
		got := stagedJob(t, job, stagedTied(), worker.State{Stages: 2}, nil)
		if job.Generation() < 2 || !approx.Equal(got[len(got)-1], want, 1e-5*want) {
			t.Errorf("without rank %d: %v in generation %d, want %v at the end of a later one", victim, got, job.Generation(), want)
		}
	}
}

func TestStagesAllocateNothing(t *testing.T) {
	m, err := Of(stagedGPT(3))
	must(t, err)
	must(t, m.Take(worker.Role{Stage: 1, Stages: 3}))
	must(t, m.Compile(2))
	must(t, m.Reserve([]int{2}, true))
	x, ready := make([]float32, m.Chunk(0).In), func(int, []float32) {}
	if n := testing.AllocsPerRun(10, func() {
		_, _, err := m.ForwardChunk(0, 1, x)
		must(t, err)
		_, err = m.BackwardChunk(0, 1, x, ready)
		must(t, err)
		must(t, m.BackwardWeights(0, 1, ready))
	}); n > 0 {
		t.Errorf("a micro-batch allocates %v times", n)
	}
}

func TestStagesShareTheParametersEvenly(t *testing.T) {
	m, err := Of(stagedGPT(8))
	must(t, err)
	all, held := len(m.Params()), 0
	for stage := range 4 {
		must(t, m.Take(worker.Role{Stage: stage, Stages: 4}))
		blocks := 0
		for _, p := range m.Params() {
			held++
			if strings.HasSuffix(p.Name, "qkv.weight") {
				blocks++
			}
		}
		if blocks != 2 {
			t.Errorf("stage %d has %d of 8 blocks, want 2", stage, blocks)
		}
	}
	if held != all {
		t.Errorf("the stages have %d parameters, want %d", held, all)
	}
	if err := m.Take(worker.Role{Stages: 11, Chunks: 2}); err == nil || !strings.Contains(err.Error(), "set Stages to at most 10") {
		t.Errorf("22 runs of 20: %v", err)
	}
}

func TestRecomputeSavesMemoryAndChangesNoBit(t *testing.T) {
	stack := func(wrap func(nn.Layer) nn.Layer) nn.Net {
		net, layers := stagedGPT(1), nn.Sequential{nn.Embedding{Vocabulary: stagedWords, Width: 8}}
		for i := range 8 {
			layers = append(layers, wrap(nn.Name(fmt.Sprint("block", i), nn.TransformerBlock{Heads: 2, Dropout: 0.2})))
		}
		net.Layer = append(layers, nn.Linear{Out: stagedWords})
		return net
	}
	step := func(net nn.Net, all bool) (grads map[string][]float32, bytes int) {
		m, err := Of(net)
		must(t, err)
		if all {
			must(t, m.Recompute())
		}
		must(t, m.Compile(4))
		params, grads := m.Params(), map[string][]float32{}
		_, err = m.Backward(func(p int, grad []float32) { grads[params[p].Name] = slices.Clone(grad) })
		must(t, err)
		return grads, m.batch.train.(*Planned).Program.Bytes()
	}
	plain := stack(func(l nn.Layer) nn.Layer { return l })
	want, whole := step(plain, false)
	for all, net := range map[bool]nn.Net{true: plain, false: stack(func(l nn.Layer) nn.Layer { return nn.Recompute{Layer: l} })} {
		got, bytes := step(net, all)
		if 3*bytes > whole {
			t.Errorf("by the model %v: %d bytes, want a third of %d at most", all, bytes, whole)
		}
		for name, grad := range want {
			if !slices.Equal(got[name], grad) {
				t.Errorf("by the model %v: the gradient of %s has changed", all, name)
			}
		}
	}
}

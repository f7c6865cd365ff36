package graph

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

type buildFunc = func(g *G.ExprGraph, rows int) (Net, error)

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stack collects the parameters of dense layers of gorgonia's own operators.
type stack struct {
	g      *G.ExprGraph
	params G.Nodes
}

func (s *stack) param(name string, shape ...int) *G.Node {
	s.params = append(s.params, Param(s.g, name, GlorotUniform(1, name), shape...))
	return s.params[len(s.params)-1]
}

func (s *stack) dense(name string, x *G.Node, out int) *G.Node {
	y := G.Must(G.Mul(x, s.param(name+".weight", x.Shape()[1], out)))
	return G.Must(G.Tanh(G.Must(G.BroadcastAdd(y, s.param(name+".bias", 1, out), nil, []byte{0}))))
}

// tangled has what makes a graph hard to cut: a skip connection over all layers, a second input that enters in the
// middle, a tied weight, a penalty on a weight, dropout, sample weights, and outputs that the loss does not use.
func tangled(g *G.ExprGraph, rows int) (Net, error) {
	s := &stack{g: g}
	x, side, y, weight := Input(g, "x", rows, 4), Input(g, "side", rows, 2), Input(g, "y", rows, 4), Input(g, "weight", rows, 1)
	first := s.dense("in", x, 6)
	h := G.Must(G.Add(first, s.dense("a", first, 6)))
	h = G.Must(Apply(op.Dropout{P: 0.2, Layer: "drop"}, h))
	middle := s.dense("b", G.Must(G.Concat(1, side, h)), 6)
	h = G.Must(G.Add(first, s.dense("d", s.dense("c", middle, 6), 6)))
	out := G.Must(G.Mul(h, G.Must(G.Transpose(s.params[0]))))
	losses := G.Must(G.HadamardProd(G.Must(SquaredError(out, y)), G.Must(G.Reshape(weight, []int{rows}))))
	losses = G.Must(G.Add(losses, G.Must(G.Mean(G.Must(G.Square(s.params[2]))))))
	return Net{Inputs: G.Nodes{x, side, weight, y}, Params: s.params, Losses: losses, Outputs: G.Must(G.Sigmoid(middle))}, nil
}

// around returns a graph with one weight, and f behind that.
func around(f func(x *G.Node) *G.Node) buildFunc {
	return func(g *G.ExprGraph, rows int) (Net, error) {
		s, x := &stack{g: g}, Input(g, "x", rows, 4)
		out := f(G.Must(G.Mul(x, s.param("w", 4, 4))))
		return Net{Inputs: G.Nodes{x}, Params: s.params, Losses: G.Must(SquaredError(out, x)), Outputs: out}, nil
	}
}

func fallingBack(x *G.Node) *G.Node { return G.Must(G.ApplyOp(custom{"same"}, x)) }

// unrolled returns recurrent layers over so many time steps.
func unrolled(layers, steps, width int) buildFunc {
	return func(g *G.ExprGraph, rows int) (Net, error) {
		s := &stack{g: g}
		x, y := Input(g, "x", rows, steps*width), Input(g, "y", rows, width)
		var sequence G.Nodes
		for i := range steps {
			sequence = append(sequence, G.Must(Apply(op.Slice{Axis: 1, Start: i * width, End: (i + 1) * width, Step: 1}, x)))
		}
		for l := range layers {
			in, back := s.param(fmt.Sprint("in", l), width, width), s.param(fmt.Sprint("back", l), width, width)
			for i := range steps {
				sum := G.Must(G.Mul(sequence[i], in))
				if i > 0 {
					sum = G.Must(G.Add(sum, G.Must(G.Mul(sequence[i-1], back))))
				}
				sequence[i] = G.Must(G.Tanh(sum))
			}
		}
		out := sequence[steps-1]
		return Net{Inputs: G.Nodes{x, y}, Params: s.params, Losses: G.Must(SquaredError(out, y)), Outputs: out}, nil
	}
}

// ramps is a data set for any inputs.
type ramps int

func (r ramps) Len() int { return int(r) }

func (ramps) Row(sample int, inputs ...[]float32) error {
	for k, in := range inputs {
		for i := range in {
			in[i] = float32((sample*sample+3*i+5*k)%11) / 11
		}
	}
	return nil
}

// stagedRun trains a graph. It returns an evaluation, the validation loss, the width of the whole model's
// outputs, and the trained tensors.
func stagedRun(t *testing.T, job *seattest.Job, build buildFunc, st worker.State, epochs int, frozen ...string) (all []float32) {
	t.Helper()
	var mu sync.Mutex
	job.Main = func(ctx context.Context) error {
		m, err := New(build)
		if err == nil && frozen != nil {
			err = m.Freeze(frozen...)
		}
		if err != nil {
			return err
		}
		st := st
		st.Model, st.Optimizer, st.Rate, st.Accumulate = m, &optimizer.SGD{Momentum: 0.9}, worker.Constant(0.05), 3
		st.Validation.Data = ramps(5)
		return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) error {
			for step := range s.Steps(worker.Sampler{Data: ramps(20), Batch: 10, Epochs: epochs, Seed: 1}) {
				if _, err := s.Train(step); err != nil {
					return err
				}
			}
			score, err := s.Evaluate(7, ramps(7).Row, func(_ int, out []float32) float64 { return float64(out[1]) })
			if err != nil || s.Rank() > 0 {
				return err
			}
			out, err := m.Forward()
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			all = []float32{float32(score), float32(s.Validated()[worker.ValidationLoss]), float32(out.Shape[1])}
			for _, x := range s.Trained() {
				all = append(all, kernels.As[float32](x.Data)...)
			}
			return nil
		})
	}
	succeeds(t, job.Run())
	return all
}

func sameRun(t *testing.T, got, want []float32) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Fatalf("%d scores and weights, want %d", len(got), len(want))
	}
	for i := range want {
		if !approx.Equal(got[i], want[i], 1e-5) {
			t.Errorf("score or weight %d of %d is %v, want %v", i, len(want), got[i], want[i])
		}
	}
}

func TestStagedGraphTrainsLikeOneRank(t *testing.T) {
	for name, frozen := range map[string][]string{"all": nil, "frozen": {"in", "a", "b"}} {
		want := stagedRun(t, &seattest.Job{Ranks: 1}, tangled, worker.State{}, 2, frozen...)
		kinds := []topology.PipelineKind{topology.OneForwardOneBackward, topology.GPipe, topology.Interleaved, topology.ZeroBubble}
		for i, kind := range kinds {
			st := worker.State{Stages: 2 + i%2, Pipeline: kind, Recompute: i >= 2}
			t.Run(fmt.Sprint(name, " ", kind), func(t *testing.T) {
				sameRun(t, stagedRun(t, &seattest.Job{Ranks: st.Stages}, tangled, st, 2, frozen...), want)
			})
		}
	}
}

func TestEqualMaximaShareTheGradientInStages(t *testing.T) {
	build := func(g *G.ExprGraph, rows int) (Net, error) {
		s, x, y := &stack{g: g}, Input(g, "x", rows, 4), Input(g, "y", rows, 4)
		h := G.Must(G.Reshape(s.dense("a", x, 4), []int{rows, 1, 4}))
		out := s.dense("b", G.Must(G.Max(G.Must(G.Concat(1, h, h)), 1)), 4)
		return Net{Inputs: G.Nodes{x, y}, Params: s.params, Losses: G.Must(SquaredError(out, y)), Outputs: out}, nil
	}
	want := stagedRun(t, &seattest.Job{Ranks: 1}, build, worker.State{}, 1)
	sameRun(t, stagedRun(t, &seattest.Job{Ranks: 2}, build, worker.State{Stages: 2, Recompute: true}, 1), want)
}

func TestRecomputedGraphWithShardedParameters(t *testing.T) {
	want := stagedRun(t, &seattest.Job{Ranks: 1}, tangled, worker.State{}, 2)
	sameRun(t, stagedRun(t, &seattest.Job{Ranks: 3}, tangled, worker.State{Recompute: true, ShardParameters: true}, 2), want)
}

func TestStagedGraphSurvivesAKill(t *testing.T) {
	var once sync.Once
	job := &seattest.Job{Ranks: 4, Heard: func(j *seattest.Job, r control.Report) {
		if r.Step >= 1 {
			once.Do(func() { j.Kill(1) })
		}
	}}
	want := stagedRun(t, &seattest.Job{Ranks: 1}, tangled, worker.State{}, 5)
	sameRun(t, stagedRun(t, job, tangled, worker.State{Stages: 2}, 5), want)
	if job.Generation() < 2 {
		t.Error("no rank was replaced")
	}
}

func TestStagedCheckpointResumesOnOneRank(t *testing.T) {
	saves := control.Checkpointing{Dir: t.TempDir(), Keep: 1}
	stagedRun(t, &seattest.Job{Ranks: 3, Saves: saves}, tangled, worker.State{Stages: 3}, 1)
	saves.Resume = true
	resumed := &seattest.Job{Ranks: 1, Saves: saves}
	sameRun(t, stagedRun(t, resumed, tangled, worker.State{}, 2), stagedRun(t, &seattest.Job{Ranks: 1}, tangled, worker.State{}, 2))
	if said := strings.Join(resumed.Said(), "\n"); !strings.Contains(said, "2 steps done") {
		t.Errorf("the job did not resume from step 2: %s", said)
	}
}

// loaded compiles a model for three rows, and fills its inputs and parameters with values that depend on their names.
func loaded(t *testing.T, m *Model) *Model {
	t.Helper()
	succeeds(t, m.Compile(3))
	for _, x := range slices.Concat(m.Inputs(), m.Params()) {
		copy(kernels.As[float32](x.Data), GlorotUniform(2, x.Name)(G.Float32, x.Shape...).([]float32))
	}
	return m
}

// gradientSums adds up gradients by their parameters' names.
type gradientSums map[string][]float32

func (sums gradientSums) of(m *Model) func(int, []float32) {
	return func(param int, grad []float32) {
		name := m.Params()[param].Name
		if sums[name] == nil {
			sums[name] = make([]float32, len(grad))
		}
		kernels.Add(sums[name], grad)
	}
}

// throughStages passes one micro-batch through all stages of a graph, and back.
func throughStages(t *testing.T, build buildFunc, stages int) (loss float64, sums gradientSums) {
	t.Helper()
	var models []*Model
	var message []float32
	for stage := range stages {
		m, err := New(build)
		succeeds(t, err)
		succeeds(t, m.Take(worker.Role{Stage: stage, Stages: stages}))
		succeeds(t, loaded(t, m).Reserve([]int{1}, false))
		message, loss, err = m.ForwardChunk(0, 0, message)
		succeeds(t, err)
		models = append(models, m)
	}
	sums = gradientSums{}
	for _, m := range slices.Backward(models) {
		var err error
		missing := len(m.Params())
		message, err = m.BackwardChunk(0, 0, message, func(param int, grad []float32) {
			missing--
			sums.of(m)(param, grad)
		})
		if err != nil || missing != 0 {
			t.Fatalf("%v, and %d of a stage's gradients are missing", err, missing)
		}
	}
	return loss, sums
}

// sameWhenDivided compares one step of a graph with Recompute, and with stages, to the plain step.
// It returns the largest number of stages that it has tried.
func sameWhenDivided(t *testing.T, build buildFunc) (stages int) {
	t.Helper()
	m, err := New(build)
	succeeds(t, err)
	want, again := gradientSums{}, gradientSums{}
	wantLoss, err := loaded(t, m).Backward(want.of(m))
	succeeds(t, err)
	succeeds(t, m.Recompute())
	loss, err := loaded(t, m).Backward(again.of(m))
	succeeds(t, err)
	for name := range want {
		if loss != wantLoss || !slices.Equal(again[name], want[name]) {
			t.Errorf("Recompute changes the loss or the gradient of %s", name)
		}
	}
	stages = min(len(want), 3)
	for n := 2; n <= stages; n++ {
		loss, got := throughStages(t, build, n)
		for name := range want {
			if !approx.Close(loss, wantLoss, 1e-6) || len(got[name]) == 0 || !(approx.MaxDiff(got[name], want[name]) < 1e-4) {
				t.Errorf("%d stages: loss %v, gradient of %s %v; want %v, %v", n, loss, name, got[name], wantLoss, want[name])
			}
		}
	}
	return stages
}

func TestDividedGraphsHaveTheSameGradients(t *testing.T) {
	builds := map[string]buildFunc{"tangled": tangled, "unrolled": unrolled(2, 4, 5)}
	builds["convolution"] = func(g *G.ExprGraph, rows int) (Net, error) {
		net := convolution(g, rows, G.Float32)
		s := &stack{g, net.Params}
		out := s.dense("head", net.Outputs, 3)
		return Net{Inputs: net.Inputs, Params: s.params, Losses: stockCrossEntropy(out, net.Inputs[1]), Outputs: out}, nil
	}
	builds["a tied weight in a comparison"] = func(g *G.ExprGraph, rows int) (Net, error) {
		s, x := &stack{g: g}, Input(g, "x", rows, 4)
		h := s.dense("b", s.dense("a", x, 4), 4)
		out := G.Must(G.HadamardProd(h, G.Must(G.Gt(G.Must(G.Mul(h, s.params[0])), x, true))))
		return Net{Inputs: G.Nodes{x}, Params: s.params, Losses: G.Must(SquaredError(out, x)), Outputs: out}, nil
	}
	builds["an operator that falls back"] = around(fallingBack) // has one weight, and so no stages
	for name, build := range builds {
		t.Run(name, func(t *testing.T) { sameWhenDivided(t, build) })
	}
}

func TestDividedRandomGraphs(t *testing.T) {
	var cut int
	for seed := range uint64(25) {
		build := func(g *G.ExprGraph, rows int) (Net, error) {
			return (&sprout{Rand: rand.New(rand.NewPCG(seed, 0)), g: g, rows: rows}).net(), nil
		}
		if _, err := New(build); err != nil {
			continue // gorgonia rejects it, or it has no gradient
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if sameWhenDivided(t, build) > 1 {
				cut++
			}
		})
	}
	if cut < 5 {
		t.Errorf("only %d graphs were cut", cut)
	}
}

func TestStagesKeepRecurrentLayersApart(t *testing.T) {
	m, err := New(unrolled(2, 6, 128))
	succeeds(t, err)
	for stage := range 2 {
		succeeds(t, m.Take(worker.Role{Stage: stage, Stages: 2}))
		for _, p := range m.Params() {
			if p.Name == fmt.Sprint("back", 1-stage) {
				t.Errorf("stage %d has %s", stage, p.Name)
			}
		}
	}
}

// arenas is a CPU that notes the largest arena of the programs that it loads.
type arenas struct{ largest int }

func (a *arenas) Load(p *program.Program) (program.Step, error) {
	a.largest = max(a.largest, p.Bytes())
	return program.CPU{}.Load(p)
}

func TestRecomputeLowersAGraphsMemory(t *testing.T) {
	for name, build := range map[string]buildFunc{"deep": func(g *G.ExprGraph, rows int) (Net, error) {
		s, x := &stack{g: g}, Input(g, "x", rows, 16)
		h := x
		for i := range 36 {
			h = G.Must(G.Add(h, s.dense(fmt.Sprint("layer", i), h, 16)))
		}
		return Net{Inputs: G.Nodes{x}, Params: s.params, Losses: G.Must(SquaredError(h, x)), Outputs: h}, nil
	}, "unrolled": unrolled(1, 64, 16)} {
		var plain, recomputed arenas
		m, err := New(build)
		succeeds(t, err)
		succeeds(t, errors.Join(m.ComputeOn(&plain), m.Compile(256)))
		succeeds(t, errors.Join(m.Recompute(), m.ComputeOn(&recomputed), m.Compile(256)))
		t.Logf("%s: %d bytes, and %d with Recompute", name, plain.largest, recomputed.largest)
		if 2*recomputed.largest > plain.largest {
			t.Errorf("%s: Recompute saves less than half", name)
		}
	}
}

func TestAGraphIsDescribedForPlanning(t *testing.T) {
	m, err := New(unrolled(2, 3, 16))
	succeeds(t, err)
	d := &sizing.Description{Batch: 8, Own: sizing.Division{Split: 1, Stages: 1}}
	succeeds(t, m.Describe(sizing.Request{Ranks: 2, OnHost: 2}, d))
	var params, kept float64
	for _, l := range d.Variants[0].Samples[0].Layers {
		params, kept = params+l.Params, kept+l.Kept
	}
	if len(d.Variants) != 1 || len(d.Variants[0].Starts[2]) != 2 || params != 4*16*16 || kept < 6*2*16 {
		t.Errorf("%v parameters and %v activations in %+v", params, kept, d.Variants)
	}
}

// reversal is an op.Alias with a gradient of its own.
type reversal struct{ op.Reshape }

func (reversal) Backward([]op.Shape) op.Backward {
	return op.Backward{Steps: []op.Step{{Op: op.Scale{By: -1}, To: []op.Ref{op.Given}}}, Of: []int{0}}
}

func TestGraphsThatCannotBeDivided(t *testing.T) {
	stages := func(m *Model) error { return m.Take(worker.Role{Stages: 2}) }
	reversed := around(func(x *G.Node) *G.Node { return G.Must(Apply(reversal{op.Reshape{To: op.DimsOf(0, 4)}}, x)) })
	for _, c := range []struct {
		build  buildFunc
		divide func(*Model) error
		want   string
	}{
		{tangled, func(m *Model) error { return m.Take(worker.Role{Parts: 2}) }, "use Stages or ShardParameters"},
		{around(func(x *G.Node) *G.Node { return x }), stages, "set Stages to at most 1"},
		{around(fallingBack), stages, "custom same runs on gorgonia's own code"},
		{(&habits{read: true}).build, stages, "G.Read"},
		{reversed, stages, "graph.reversal"},
	} {
		m, err := New(c.build)
		succeeds(t, err)
		if err = c.divide(m); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v, want one line with %q", err, c.want)
		}
		succeeds(t, m.Compile(2))
	}
}

package model

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/seat/seattest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/program"
)

// The rows of these tests are sequences of up to paddedLength tokens, padded with token 0.
const (
	paddedLength = 8
	paddedWords  = 11
)

// fillRow writes a sequence of the given length. If there is a target per position, the first one is ignored too.
func fillRow(sample, length int, ids, targets []float32) {
	clear(ids)
	for i := range targets {
		targets[i] = -1
	}
	for i := range length {
		ids[i] = float32(1 + (sample+i*i)%(paddedWords-1))
		if i > 0 && len(targets) > 1 {
			targets[i] = float32((sample + 3*i) % paddedWords)
		}
	}
	if len(targets) == 1 {
		targets[0] = float32(sample % paddedWords)
	}
}

func fillRows(m *Model, lengths ...int) {
	ids, targets := kernels.As[float32](m.Inputs()[0].Data), kernels.As[float32](m.Inputs()[1].Data)
	width := len(targets) / len(lengths)
	for r, length := range lengths {
		fillRow(r, length, ids[r*paddedLength:][:paddedLength], targets[r*width:][:width])
	}
}

// otherDevice stands for a device other than the CPU, such as a GPU, which computes all positions.
type otherDevice struct{ program.CPU }

func sequenceNet(layers ...nn.Layer) nn.Net {
	return nn.Net{Input: nn.Shape{paddedLength}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential(layers)}
}

func applying(o op.Op) nn.Layer {
	return nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(o, x) })
}

// maskedEncoder is an embedding and one attention layer that masks token 0.
func maskedEncoder(b *nn.Builder, ids nn.Value) nn.Value {
	x := b.Apply("token", nn.Embedding{Vocabulary: paddedWords, Width: 8}, ids)
	qkv := b.Apply("qkv", nn.Linear{Out: 24, Heads: 2, Blocks: 3}, x)
	y := b.Op(op.Attention{Heads: 2, Masked: true, Dropout: op.Dropout{P: 0.2, Layer: "attention"}}, qkv, ids)
	return b.Op(op.Add{}, b.Apply("out", nn.Linear{Out: 8}, y), x)
}

// meanOfText averages x over the positions that are not padding, weighted by their token IDs.
func meanOfText(b *nn.Builder, ids nn.Value) nn.Value {
	weights := b.Op(op.Reshape{To: op.DimsOf(0, 1, -1)}, b.Op(op.Scale{By: 0.02}, ids))
	return b.Op(op.Product{}, weights, maskedEncoder(b, ids))
}

func paddedDecoder() nn.Net {
	return sequenceNet(nn.GPT{Vocabulary: paddedWords, Width: 8, Heads: 2, Blocks: 3, Dropout: 0.1})
}

func paddedClassifier() nn.Net {
	first := applying(op.Slice{Axis: 1, End: 1, Step: 1})
	return sequenceNet(nn.Func(maskedEncoder), nn.Linear{Out: 8}, nn.GELU{}, first, nn.Flatten{}, nn.Linear{Out: paddedWords})
}

// packedLinears returns the number of linear layers that skip padding in m's training pass.
func packedLinears(m *Model) (n int) {
	tape, built, _ := m.network.record(m.Rows(), nil, nil)
	trim := tape.trimmings(built).train
	for _, x := range tape.live([]*node{built.Loss.Of.(*node)}) {
		if _, linear := x.op.(op.Linear); linear && trim.packs(x, 0) {
			n++
		}
	}
	return n
}

// passResults returns the loss and gradients of a training pass, followed by the results of Forward and Score.
func passResults(t *testing.T, m *Model) (all []float32) {
	loss, err := m.Backward(func(_ int, grad []float32) { all = append(all, grad...) })
	must(t, err)
	outputs, err := m.Forward()
	must(t, err)
	all = append(append(all, float32(loss)), kernels.As[float32](outputs.Data)...)
	outputs, losses, err := m.Score()
	must(t, err)
	all = slices.Concat(all, kernels.As[float32](outputs.Data), losses)
	m.ScoreTargetsOnly(true)
	defer m.ScoreTargetsOnly(false)
	_, losses, err = m.Score()
	must(t, err)
	return append(all, losses...)
}

func TestSkippingPaddingChangesNoResult(t *testing.T) {
	token, head := nn.Embedding{Vocabulary: paddedWords, Width: 8}, nn.Linear{Out: paddedWords}
	linear, swap := nn.Linear{Out: 8}, applying(op.Transpose{Axes: op.DimsOf(0, 2, 1)})
	shifted := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		return b.Op(op.Concat{Axis: 1}, b.Op(op.Slice{Axis: 1, Start: 1, End: paddedLength, Step: 1}, x), b.Op(op.Slice{Axis: 1, End: 1, Step: 1}, x))
	})
	learnedPooling := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		weights := b.Op(op.Reshape{To: op.DimsOf(0, 1, -1)}, b.Apply("weights", nn.Linear{Out: 1}, x))
		return b.Op(op.Product{}, weights, b.Apply("values", linear, x))
	})
	scaled := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		return b.Op(op.Pairwise{F: "*"}, x, b.Param("scale", nn.Ones, 1))
	})
	for name, c := range map[string]struct {
		net    nn.Net
		packed int // linear layers
	}{
		"decoder":            {paddedDecoder(), 13},
		"first token":        {paddedClassifier(), 3},
		"token classifier":   {sequenceNet(nn.Func(maskedEncoder), head), 3},
		"mean pooling":       {sequenceNet(nn.Func(meanOfText), nn.Flatten{}, head), 2},
		"checkpointed":       {sequenceNet(token, nn.Recompute{Layer: nn.TransformerBlock{Heads: 2, Causal: true, Dropout: 0.1}}, head), 5},
		"weight of B×T":      {sequenceNet(token, nn.Linear{Out: 3}, scaled, nn.Linear{Out: paddedLength}, head), 3},
		"sparse table":       {sequenceNet(nn.Embedding{Vocabulary: paddedWords, Width: 8, Sparse: true}, head), 1},
		"unmasked attention": {sequenceNet(token, nn.MultiHeadAttention{Heads: 2}, head), 2},
		"mixed positions":    {sequenceNet(token, linear, swap, nn.Tanh{}, head), 1},
		"shifted positions":  {sequenceNet(token, linear, shifted, head), 2},
		"learned pooling":    {sequenceNet(token, learnedPooling, nn.Flatten{}, head), 0},
		"flattened":          {sequenceNet(token, linear, nn.Flatten{}, head), 0},
	} {
		t.Run(name, func(t *testing.T) {
			packed, err := Of(c.net)
			must(t, err)
			padded, err := Of(c.net)
			must(t, err)
			must(t, padded.ComputeOn(otherDevice{}))
			must(t, packed.Compile(3))
			must(t, padded.Compile(3))
			if n := packedLinears(packed); n != c.packed {
				t.Errorf("%d linear layers skip padding, want %d", n, c.packed)
			}
			for _, lengths := range [][]int{{8, 8, 8}, {2, 8, 5}, {0, 1, 3}, {7, 2, 0}} {
				for _, m := range []*Model{packed, padded} {
					fillRows(m, lengths...)
					m.Draw(1, 0, []int{4, 9}) // the last row has no sample
				}
				if d := approx.MaxRelDiff(passResults(t, packed), passResults(t, padded), 1); !(d <= 1e-5) {
					t.Errorf("rows of %v tokens: the results differ by %.2g from those with padding", lengths, d)
				}
			}
		})
	}
}

func TestNewLengthsAllocateNothing(t *testing.T) {
	for _, net := range []nn.Net{paddedDecoder(), paddedClassifier()} {
		m, err := Of(net)
		must(t, err)
		must(t, m.Compile(3))
		run, ready := 0, func(int, []float32) {}
		if n := testing.AllocsPerRun(paddedLength, func() { // the first run, with the longest rows, is not counted
			fillRows(m, paddedLength-run, paddedLength-run/2, paddedLength-run/3)
			_, err := m.Backward(ready)
			must(t, err)
			run++
		}); n > 0 {
			t.Errorf("a step allocates %v times", n)
		}
	}
}

// raggedData is a data set of sequences of all lengths.
type raggedData struct{}

func (raggedData) Len() int { return 9 }

func (raggedData) Row(sample int, inputs ...[]float32) error {
	fillRow(sample, 1+sample*5%paddedLength, inputs[0], inputs[1])
	return nil
}

// validateRagged trains net and returns its validation loss and accuracy. Each epoch ends with a batch of one sample.
// If kill is set, rank 1 is lost after the first step.
func validateRagged(t *testing.T, net nn.Net, ranks int, st worker.State, kill bool) (values []float64) {
	var once sync.Once
	job := &seattest.Job{Ranks: ranks, Heard: func(j *seattest.Job, r control.Report) {
		if kill && r.Step == 1 {
			once.Do(func() { j.Kill(1) })
		}
	}}
	job.Main = func(ctx context.Context) error {
		m, err := Of(net)
		if err != nil {
			return err
		}
		st := st
		st.Model, st.Optimizer, st.Rate = m, &optimizer.SGD{}, worker.Constant(0.1)
		st.Validation = worker.Validation{Data: raggedData{}, Metrics: worker.Metrics{"accuracy": worker.Accuracy}}
		return worker.Run(ctx, &st, func(_ context.Context, s *worker.Session) error {
			err := s.Fit(worker.Sampler{Data: raggedData{}, Batch: 8, Epochs: 2, Seed: 1})
			if err == nil && s.Rank() == 0 {
				values = []float64{s.Validated()[worker.ValidationLoss], s.Validated()["accuracy"]}
			}
			return err
		})
	}
	must(t, job.Run())
	return values
}

func TestSkippingPaddingComposesWithParallelism(t *testing.T) {
	for name, net := range map[string]nn.Net{"decoder": paddedDecoder(), "classifier": paddedClassifier()} {
		padded := net
		padded.Layer = nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value { // the identity, as an operator that reads all positions
			y := net.Layer.Apply(b, ids)
			return b.Op(op.Reshape{To: op.DimsOf(y.Shape...)}, b.Op(op.Reshape{To: op.DimsOf(-1)}, y))
		})
		want := validateRagged(t, padded, 1, worker.State{}, false)
		for layout, c := range map[string]struct {
			ranks int
			state worker.State
			kill  bool
		}{
			"accumulation":         {1, worker.State{Accumulate: 3, Recompute: true}, false},
			"tensor parallel":      {4, worker.State{Split: 2}, true},
			"zero-bubble pipeline": {3, worker.State{Stages: 3, Accumulate: 4, Pipeline: topology.ZeroBubble, Recompute: true}, false},
			"sharded parameters":   {3, worker.State{ShardParameters: true}, false},
		} {
			t.Run(name+"/"+layout, func(t *testing.T) {
				got := validateRagged(t, net, c.ranks, c.state, c.kill)
				if d := approx.MaxDiff(got, want); !(d <= 1e-5) {
					t.Errorf("the validation loss and accuracy are %v, want %v", got, want)
				}
			})
		}
	}
}

func TestShardsAgreeOnLengths(t *testing.T) {
	var sizes [2][]int
	for part := range sizes {
		m, err := Of(paddedDecoder())
		must(t, err)
		must(t, m.Take(worker.Role{Part: part, Parts: 2}))
		must(t, m.Compile(2))
		fillRows(m, 3+4*part, 5) // as when only one shard of a replica without samples has been replaced
		m.SumParts(func(x []float32) error {
			if part == 1 && len(x) == m.Rows() {
				x[0], x[1] = x[0]+3, x[1]+5 // shard 0's lengths
			}
			sizes[part] = append(sizes[part], len(x))
			return nil
		})
		m.Draw(1, 0, nil)
		_, err = m.Backward(func(int, []float32) {})
		must(t, err)
	}
	if !slices.Equal(sizes[0], sizes[1]) {
		t.Errorf("the shards all-reduce %v and %v elements", sizes[0], sizes[1])
	}
}

// scoreSpy records whether Score has returned zeros in place of outputs.
type scoreSpy struct {
	*Model
	skipped bool
}

func (s *scoreSpy) Score() (worker.Tensor, []float32, error) {
	outputs, losses, err := s.Model.Score()
	s.skipped = s.skipped || slices.Contains(kernels.As[float32](outputs.Data), 0)
	return outputs, losses, err
}

func TestOnlyKnownMetricsLetValidationSkipPadding(t *testing.T) {
	last := func(output, _ []float32) float64 { return float64(output[len(output)-1]) }
	for _, metrics := range []worker.Metrics{nil, {"accuracy": worker.Accuracy}, {"accuracy": worker.Accuracy, "last": last}} {
		m, err := Of(paddedDecoder())
		must(t, err)
		spy := &scoreSpy{Model: m}
		st := &worker.State{Model: spy, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.1)}
		st.Validation = worker.Validation{Data: raggedData{}, Metrics: metrics}
		job := &seattest.Job{Ranks: 1, Main: func(ctx context.Context) error {
			return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
				return s.Fit(worker.Sampler{Data: raggedData{}, Batch: 9, Epochs: 1})
			})
		}}
		must(t, job.Run())
		if want := metrics["last"] == nil; spy.skipped != want || m.targetsOnly {
			t.Errorf("%d metrics: padding skipped: %v, want %v; ScoreTargetsOnly left set: %v", len(metrics), spy.skipped, want, m.targetsOnly)
		}
	}
}

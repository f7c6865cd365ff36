package graph

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// layered are small networks that have every kind of layer between them.
var layered = map[string]struct {
	net     nn.Net
	classes int // of the input; 0 for numbers
}{
	"linear": {net: nn.Net{Input: nn.Shape{6}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Linear{Out: 5}, nn.ReLU{}, nn.Linear{Out: 4, NoBias: true}, nn.Sequential{nn.ReLU{}}, nn.Linear{Out: 3},
	}}},
	"one-hot": {net: nn.Net{Input: nn.Shape{6}, Loss: nn.CrossEntropy{OneHot: true}, Layer: nn.Linear{Out: 3}}},
	"images": {net: nn.Net{Input: nn.Shape{2, 9, 9}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Conv2D{Out: 4, Kernel: 3, Padding: 1},
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 2},
		nn.Conv2D{Out: 6, Kernel: 3, Stride: 2, Padding: 1, Groups: 2, NoBias: true},
		nn.AvgPool2D{Kernel: 2, Stride: 1},
		nn.Flatten{},
		nn.Linear{Out: 3},
	}}},
	"batch norm": {net: nn.Net{Input: nn.Shape{2, 5, 5}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Conv2D{Out: 4, Kernel: 3, NoBias: true},
		nn.BatchNorm2D{},
		nn.ReLU{},
		nn.Conv2D{Out: 3, Kernel: 1},
		nn.BatchNorm2D{},
		nn.GlobalAvgPool2D{},
		nn.Linear{Out: 3},
	}}},
	"residual": {net: nn.Net{Input: nn.Shape{2, 4, 4}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.BasicBlock{Out: 2}, nn.BasicBlock{Out: 4, Stride: 2}, nn.GlobalAvgPool2D{}, nn.Linear{Out: 3},
	}}},
	"activations": {net: nn.Net{Input: nn.Shape{6}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Linear{Out: 5}, nn.GELU{}, nn.Linear{Out: 5}, nn.SiLU{}, nn.LayerNorm{}, nn.Tanh{}, nn.Linear{Out: 4}, nn.Sigmoid{}, nn.Linear{Out: 3},
	}}},
	"transformer": {classes: 3, net: nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.GPT{Vocabulary: 3, Width: 8, Heads: 2, Blocks: 2}}},
	"encoder": {classes: 4, net: nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: 4, Width: 6}, nn.TransformerBlock{Heads: 3, Hidden: 7}, nn.Flatten{}, nn.Linear{Out: 3},
	}}},
	"squares": {net: nn.Net{Input: nn.Shape{6}, Loss: nn.SquaredError{}, Layer: nn.Linear{Out: 3}}},
}

// What the graph computes is what the layers say, one operator after the other; the
// gradients are those of the loss.
func TestLayers(t *testing.T) {
	const rows = 3
	for name, c := range layered {
		t.Run(name, func(t *testing.T) {
			m, err := Of(c.net)
			if err != nil {
				t.Fatal(err)
			}
			if err := m.Compile(rows); err != nil {
				t.Fatal(err)
			}
			random := rand.New(rand.NewPCG(1, 2))
			for i, in := range m.Inputs() {
				data := kernels.As[float32](in.Data)
				for j := range data {
					switch data[j] = float32(random.NormFloat64()); {
					case i == 0 && c.classes > 0:
						data[j] = float32(random.IntN(c.classes))
					case i == 1 && c.net.Loss == nn.Loss(nn.CrossEntropy{}):
						data[j] = float32(random.IntN(3))
					}
				}
			}
			grads := make([][]float32, len(m.Params()))
			loss := func() float64 {
				l, err := m.Backward(func(param int, grad []float32) { grads[param] = append([]float32(nil), grad...) })
				if err != nil {
					t.Fatal(err)
				}
				return l
			}
			got := loss()
			if want := eagerLoss(t, c.net, m, rows); !approx.Equal(got, want, 1e-5*math.Abs(want)) {
				t.Errorf("loss %g, one operator after the other %g", got, want)
			}
			exact := append([][]float32(nil), grads...)
			for i, p := range m.Params() {
				data := kernels.As[float32](p.Data)
				for range 4 {
					j := random.IntN(len(data))
					const h = 2e-3
					was := data[j]
					data[j] = was + h
					up := loss()
					data[j] = was - h
					down := loss()
					data[j] = was
					if want := (up - down) / (2 * h); !approx.Close(float64(exact[i][j]), want, 2e-2) {
						t.Errorf("gradient of %s[%d] = %g, by differences %g", p.Name, j, exact[i][j], want)
					}
				}
			}
		})
	}
}

// eagerLoss computes the sum of the losses with m's parameters and inputs.
func eagerLoss(t *testing.T, net nn.Net, m *Model, rows int) float64 {
	t.Helper()
	e := eager{}
	e["mask"] = op.View{Shape: nn.Shape{rows}, Data: m.Mask()}
	for _, p := range slices.Concat(m.Params(), m.Inputs(), m.Buffers()) {
		e[p.Name] = op.View{Shape: p.Shape, Data: kernels.As[float32](p.Data)}
	}
	built, err := net.Build(e, rows)
	if err != nil {
		t.Fatal(err)
	}
	var sum float64
	for _, v := range built.Loss.Of.(op.View).Data {
		sum += float64(v)
	}
	return sum
}

// eager is the nn.Backend that computes at once, as in training.
type eager map[string]op.View

func (e eager) Tensor(_ nn.Kind, name string, _ nn.Shape, _ func([]float32)) (any, error) {
	return e[name], nil
}

func (e eager) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

func (e eager) Op(o op.Op, s nn.Shape, operands []nn.Value) (any, error) {
	c := op.Call{Out: op.View{Shape: s, Data: make([]float32, s.Size())}, Work: new(op.Workspace), Draw: op.Draw{Train: true}}
	shapes := make([]nn.Shape, len(operands))
	for i, v := range operands {
		c.In = append(c.In, v.Of.(op.View))
		shapes[i] = v.Shape
	}
	if saver, ok := o.(op.Saver); ok {
		c.Saved = make([]float32, saver.Saved(shapes))
	}
	o.Run(&c)
	return c.Out, nil
}

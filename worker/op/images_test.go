package op_test

import (
	"encoding/json"
	"math"
	"os"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// imageOps are the operators that scripts/fixtures/golden/images.py has cases of.
var imageOps = map[string]op.Op{
	"conv":                     op.Conv2D{},
	"conv padded":              op.Conv2D{Padding: [2]int{1, 2}, Bias: true},
	"conv relu":                op.Conv2D{Padding: [2]int{1, 1}, Bias: true, ReLU: true},
	"conv strided":             op.Conv2D{Stride: [2]int{2, 3}, Padding: [2]int{1, 1}},
	"conv dilated":             op.Conv2D{Padding: [2]int{2, 2}, Dilation: [2]int{2, 1}},
	"conv grouped":             op.Conv2D{Stride: [2]int{2, 2}, Padding: [2]int{1, 1}, Groups: 2},
	"max pool":                 op.MaxPool2D{Kernel: [2]int{2, 2}},
	"max pool overlapping":     op.MaxPool2D{Kernel: [2]int{3, 3}, Stride: [2]int{2, 2}, Padding: [2]int{1, 1}},
	"average pool":             op.AvgPool2D{Kernel: [2]int{2, 2}},
	"average pool padded":      op.AvgPool2D{Kernel: [2]int{3, 2}, Stride: [2]int{2, 2}, Padding: [2]int{1, 1}},
	"global average pool":      op.GlobalAvgPool2D{},
	"batch norm":               op.BatchNorm{},
	"batch norm relu":          op.BatchNorm{ReLU: true},
	"batch norm of rows":       op.BatchNorm{},
	"batch norm in evaluation": op.BatchNorm{},
}

type golden struct {
	Name          string
	Operands      []op.View
	Result, Given op.View
	Gradients     []*op.View
	Tracked       []op.View
}

// TestImagesAgainstTorch compares with what torch has computed, and gradients with differences in
// double precision.
func TestImagesAgainstTorch(t *testing.T) {
	text, err := os.ReadFile("testdata/images.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []golden
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	if len(cases) != len(imageOps) {
		t.Errorf("%d cases, want %d", len(cases), len(imageOps))
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			o := imageOps[c.Name]
			operands := c.Operands
			if _, ok := o.(op.BatchNorm); ok {
				operands = ofNorm(c.Operands, 0)
				c.Gradients = []*op.View{c.Gradients[0], nil, nil, c.Gradients[1], c.Gradients[2], nil, nil}
			}
			if c.Name == "batch norm in evaluation" {
				result, err := op.Run(o, operands...)
				if err != nil {
					t.Fatal(err)
				}
				close(t, "the result", result, c.Result)
				return
			}
			result, gradients := optest.Gradients(t, o, c.Given, operands...)
			close(t, "the result", result, c.Result)
			for i, want := range c.Gradients {
				if want != nil {
					close(t, "a gradient", gradients[i], *want)
				}
			}
			if len(c.Tracked) == 2 {
				mean, variance := operands[5], operands[6]
				op.Track(operands[2].Data, float64(operands[0].Shape.Size()/mean.Shape.Size()), 0.1, mean.Data, variance.Data)
				close(t, "the running mean", mean, c.Tracked[0])
				close(t, "the running variance", variance, c.Tracked[1])
			}
		})
	}
}

func close(t *testing.T, name string, got, want op.View) {
	t.Helper()
	if !got.Shape.Equal(want.Shape) {
		t.Fatalf("%s has shape %v, want %v", name, got.Shape, want.Shape)
	}
	for i, w := range want.Data {
		if !approx.Equal(got.Data[i], w, 2e-5*(1+math.Abs(float64(w)))) {
			t.Fatalf("%s: number %d is %g, torch has %g", name, i, got.Data[i], w)
		}
	}
}

// ofNorm completes x, gain, offset, mean and variance for BatchNorm: its last rows are
// padding.
func ofNorm(in []op.View, padding int) []op.View {
	x := in[0]
	mask := op.View{Shape: x.Shape[:1], Data: make([]float32, x.Shape[0])}
	for i := range mask.Data[:len(mask.Data)-padding] {
		mask.Data[i] = 1
	}
	return []op.View{x, mask, moments(x, mask, in[3]), in[1], in[2], in[3], in[4]}
}

func moments(x, mask, shift op.View) op.View {
	c := op.Call{In: []op.View{x, mask, shift}, Work: new(op.Workspace), Draw: op.Draw{Train: true}}
	shape, err := op.BatchMoments{}.Shape([]op.Shape{x.Shape, mask.Shape, shift.Shape})
	if err != nil {
		panic(err)
	}
	c.Out = op.View{Shape: shape, Data: make([]float32, shape.Size())}
	op.BatchMoments{}.Run(&c)
	return c.Out
}

func TestImageGradients(t *testing.T) {
	x, w, b := optest.Normal(1, 2, 4, 5, 6), optest.Normal(2, 6, 2, 3, 2), optest.Normal(3, 6)
	optest.Check(t, op.Conv2D{Groups: 2, Padding: [2]int{1, 0}, Stride: [2]int{2, 1}, Bias: true}, x, w, b)
	optest.Check(t, op.Conv2D{Dilation: [2]int{1, 2}}, x, optest.Normal(2, 3, 4, 2, 3))
	// Far enough from 0 for the activation's kink.
	wide := op.View{Shape: b.Shape, Data: []float32{50, -50, 50, -50, 50, -50}}
	optest.Check(t, op.Conv2D{Groups: 2, Bias: true, ReLU: true}, x, w, wide)
	spread := optest.Spread(4, 1, 2, 4, 5)
	optest.Check(t, op.MaxPool2D{Kernel: [2]int{2, 2}}, spread)
	optest.Check(t, op.MaxPool2D{Kernel: [2]int{3, 2}, Stride: [2]int{1, 2}, Padding: [2]int{1, 1}}, spread)
	optest.Check(t, op.AvgPool2D{Kernel: [2]int{3, 2}, Stride: [2]int{1, 2}, Padding: [2]int{1, 1}}, x)
	optest.Check(t, op.GlobalAvgPool2D{}, x)
}

// normalised is BatchNorm of moments that it makes itself, so that differences see what flows
// through them. Its operands are x, mask, gain, offset, mean and variance.
type normalised struct{ op.BatchNorm }

func (n normalised) Shape(in []op.Shape) (op.Shape, error) { return n.BatchNorm.Shape(inner(in)) }

func (n normalised) Run(c *op.Call) {
	of := *c
	of.In = []op.View{c.In[0], c.In[1], moments(c.In[0], c.In[1], c.In[4]), c.In[2], c.In[3], c.In[4], c.In[5]}
	n.BatchNorm.Run(&of)
}

func inner(in []op.Shape) []op.Shape {
	return []op.Shape{in[0], in[1], {3, in[0][1]}, in[2], in[3], in[4], in[5]}
}

// TestBatchNormGradient compares the gradients of BatchNorm with differences of normalised,
// with padding and weights in the mask.
func TestBatchNormGradient(t *testing.T) {
	for _, shape := range [][]int{{4, 2}, {3, 2, 2, 3}} {
		channels := []op.View{optest.Normal(2, 2), optest.Normal(3, 2), optest.Normal(4, 2), optest.Uniform(5, 1, 2, 2)}
		x := optest.Normal(1, shape...)
		operands := ofNorm(append([]op.View{x}, channels...), 1)
		operands[1].Data[0] = 0.5
		operands[2] = moments(x, operands[1], channels[2])
		given := optest.Normal(6, shape...)
		_, gradients := optest.Gradients(t, op.BatchNorm{}, given, operands...)
		loss := func() (sum float64) {
			o := normalised{op.BatchNorm{}}
			c := op.Call{
				In:   []op.View{x, operands[1], channels[0], channels[1], channels[2], channels[3]},
				Out:  op.View{Shape: x.Shape, Data: make([]float32, len(x.Data))},
				Work: new(op.Workspace), Draw: op.Draw{Train: true},
			}
			o.Run(&c)
			for i, v := range c.Out.Data {
				sum += float64(v) * float64(given.Data[i])
			}
			return sum
		}
		for _, of := range []struct {
			name string
			x    op.View
			at   int
		}{{"x", x, 0}, {"the gain", channels[0], 3}, {"the offset", channels[1], 4}} {
			for i, v := range of.x.Data {
				const h = 1.0 / 64
				of.x.Data[i] = v + h
				up := loss()
				of.x.Data[i] = v - h
				down := loss()
				of.x.Data[i] = v
				want := (up - down) / (2 * h)
				if got := float64(gradients[of.at].Data[i]); !approx.Equal(got, want, 5e-3*(1+math.Abs(want))) {
					t.Errorf("%v: gradient of %s, number %d, is %g, differences say %g", shape, of.name, i, got, want)
				}
			}
		}
	}
}

// Padding may hold anything, and counts nothing.
func TestBatchNormIgnoresPadding(t *testing.T) {
	channels := []op.View{optest.Normal(2, 2), optest.Normal(3, 2), optest.Normal(4, 2), optest.Uniform(5, 1, 2, 2)}
	x, given := optest.Normal(1, 3, 2, 2, 2), optest.Normal(6, 3, 2, 2, 2)
	cut := func(v op.View) op.View { return op.View{Shape: op.Shape{2, 2, 2, 2}, Data: v.Data[:16]} }
	for i := range given.Data[16:] {
		given.Data[16+i] = 0
		x.Data[16+i] = float32(math.NaN())
	}
	whole, wholeGradients := optest.Gradients(t, op.BatchNorm{}, given, ofNorm(append([]op.View{x}, channels...), 1)...)
	want, wantGradients := optest.Gradients(t, op.BatchNorm{}, cut(given), ofNorm(append([]op.View{cut(x)}, channels...), 0)...)
	close(t, "the result", cut(whole), want)
	close(t, "the gradient of x", cut(wholeGradients[0]), wantGradients[0])
	for _, i := range []int{3, 4} {
		close(t, "a gradient", wholeGradients[i], wantGradients[i])
	}
	for i, v := range wholeGradients[0].Data[16:] {
		if v != 0 {
			t.Errorf("gradient %d of padding is %g, want 0", i, v)
		}
	}
}

// The moments of parts of a batch add up to those of all of it.
func TestMomentsAddUp(t *testing.T) {
	x, shift := optest.Normal(1, 6, 3, 2, 2), optest.Normal(2, 3)
	ones := func(n int) op.View { return op.View{Shape: op.Shape{n}, Data: []float32{1, 1, 1, 1, 1, 1}[:n]} }
	whole := moments(x, ones(6), shift)
	a := moments(op.View{Shape: op.Shape{2, 3, 2, 2}, Data: x.Data[:24]}, ones(2), shift)
	b := moments(op.View{Shape: op.Shape{4, 3, 2, 2}, Data: x.Data[24:]}, ones(4), shift)
	for i, v := range b.Data {
		a.Data[i] += v
	}
	close(t, "the sum", a, whole)
}

func TestMaxPoolOfNaN(t *testing.T) {
	nan := float32(math.NaN())
	for _, x := range [][]float32{{nan, 1, 2, 3}, {1, nan, 2, 3}, {1, 2, nan, 3}, {3, 2, 1, nan}} {
		for _, kernel := range []op.MaxPool2D{{Kernel: [2]int{2, 2}}, {Kernel: [2]int{2, 2}, Stride: [2]int{1, 1}}} {
			y, err := op.Run(kernel, op.View{Shape: op.Shape{1, 1, 2, 2}, Data: x})
			if err != nil || y.Data[0] == y.Data[0] {
				t.Errorf("%+v of %v is %v, %v, want NaN", kernel, x, y.Data, err)
			}
		}
	}
}

func TestImagesRefused(t *testing.T) {
	x := op.Shape{2, 3, 4, 4}
	for _, c := range []struct {
		o  op.Op
		in []op.Shape
	}{
		{op.Conv2D{}, []op.Shape{x, {2, 2, 3, 3}}},
		{op.Conv2D{}, []op.Shape{x, {2, 3, 5, 3}}},
		{op.Conv2D{Groups: 2}, []op.Shape{x, {2, 3, 3, 3}}},
		{op.Conv2D{Bias: true}, []op.Shape{x, {2, 3, 3, 3}, {3}}},
		{op.Conv2D{Stride: [2]int{-1, 1}}, []op.Shape{x, {2, 3, 3, 3}}},
		{op.MaxPool2D{}, []op.Shape{x}},
		{op.MaxPool2D{Kernel: [2]int{5, 5}}, []op.Shape{x}},
		{op.AvgPool2D{Kernel: [2]int{2, 2}, Padding: [2]int{2, 2}}, []op.Shape{x}},
		{op.GlobalAvgPool2D{}, []op.Shape{{2, 3}}},
		{op.BatchMoments{}, []op.Shape{x, {3}, {3}}},
		{op.BatchNorm{}, []op.Shape{x, {2}, {3, 3}, {3}, {3}, {2}, {3}}},
	} {
		if s, err := c.o.Shape(c.in); err == nil {
			t.Errorf("%s of %v has shape %v, want an error", op.Name(c.o), c.in, s)
		}
	}
}

package graph

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

func outputsOf(t *testing.T, m *Model) []float32 {
	t.Helper()
	out, err := m.Forward()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Clone(kernels.As[float32](out.Data))
}

func namesOf(tensors []worker.Tensor) string {
	var names []string
	for _, t := range tensors {
		names = append(names, t.Name)
	}
	return strings.Join(names, " ")
}

func TestGorgoniasDropout(t *testing.T) {
	for name, arrange := range map[string]func(l *layer, x *G.Node) *G.Node{
		"rows first": func(_ *layer, x *G.Node) *G.Node { return x },
		"rows last":  func(_ *layer, x *G.Node) *G.Node { return G.Must(G.Transpose(x)) },
		"stacked":    func(_ *layer, x *G.Node) *G.Node { return G.Must(G.Concat(0, x, G.Must(G.Tanh(x)))) },
		"flattened":  func(l *layer, x *G.Node) *G.Node { return G.Must(G.Reshape(x, tensor.Shape{3 * l.rows})) },
	} {
		t.Run(name, func(t *testing.T) {
			var before, after G.Value
			d := withLoss(func(l *layer) *G.Node {
				x := arrange(l, l.z)
				dropped := G.Must(G.Dropout(x, 0.25))
				G.Read(x, &before)
				G.Read(dropped, &after)
				return G.Must(G.Mean(G.Must(G.Square(dropped))))
			})
			_, wantLoss, want := onRanks(t, d, 200, 1, 200)
			var zeros float64
			x := before.Data().([]float32)
			for i, v := range after.Data().([]float32) {
				if v == 0 {
					zeros++
				} else if !approx.Close(float64(v), float64(x[i])/0.75, 1e-6) {
					t.Fatalf("element %d is %v, want %v / 0.75", i, v, x[i])
				}
			}
			if share := zeros / float64(len(x)); !approx.Equal(share, 0.25, 0.06) {
				t.Errorf("dropped %.2f of the elements, want 0.25", share)
			}
			var loss float64
			for part := range 3 {
				m := newModel(t, d, 70)
				feed(m, 70*part)
				var samples []int
				for r := range m.Rows() {
					m.Mask()[r] = 0
					if 70*part+r < 200 {
						m.Mask()[r], samples = 1, append(samples, 70*part+r)
					}
				}
				m.Draw(1, 0, samples)
				own, grads := gradients(t, m)
				loss += own / 200
				for i, g := range grads[0] {
					want[0][i] -= g / 200
				}
				if _, _, err := m.Score(); err != nil || !slices.Equal(before.Data().([]float32), after.Data().([]float32)) {
					t.Errorf("Score = %v, or it drops elements", err)
				}
			}
			if !approx.Close(loss, wantLoss, 1e-5) || largest(want[0]) > 1e-5 {
				t.Errorf("in parts: loss = %v, want %v; gradients differ by %v", loss, wantLoss, want[0])
			}
		})
	}
}

func TestGorgoniasBatchNorm(t *testing.T) {
	for name, arrange := range map[string]func(l *layer) *G.Node{
		"matrix":  func(l *layer) *G.Node { return l.z },
		"stacked": func(l *layer) *G.Node { return G.Must(G.Concat(0, l.z, G.Must(G.Tanh(l.z)))) },
		"images": func(l *layer) *G.Node {
			return G.Must(G.Reshape(G.Must(G.Concat(1, l.z, l.y, l.errors(), l.z)), tensor.Shape{l.rows, 3, 2, 2}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var reference *G.BatchNormOp
			d := withLoss(func(l *layer) *G.Node {
				x := arrange(l)
				shape := slices.Repeat([]int{1}, x.Dims())
				shape[1] = 3
				scale, bias := node(l.g, l.dt, "scale", Fill(1.5), shape...), node(l.g, l.dt, "bias", Fill(0.5), shape...)
				y, _, _, norm, err := G.BatchNorm(x, scale, bias, 0.3, 1e-3)
				l.params = append(l.params, scale, bias)
				if l.dt == tensor.Float64 {
					reference = norm
				}
				return G.Must(G.Mean(G.Must(G.Exp(G.Must(y, err)))))
			})
			agreesWithGorgonia(t, d)
			m, _, _ := onRanks(t, d, 7, 3, 3)
			mean, variance := reference.Stats()
			for i, want := range []tensor.Tensor{mean, variance} {
				for k, v := range kernels.As[float32](m.Buffers()[i].Data) {
					if w := want.Data().([]float64)[k]; !approx.Close(float64(v), w, 1e-5) {
						t.Errorf("%s[%d] = %v, gorgonia's is %v", m.Buffers()[i].Name, k, v, w)
					}
				}
			}
		})
	}
}

func TestBatchNormCreatesItsScaleAndBias(t *testing.T) {
	var norm *G.BatchNormOp
	d := withLoss(func(l *layer) *G.Node {
		y, scale, bias, op, err := G.BatchNorm(l.z, nil, nil, 0.1, 0)
		l.z, l.params, norm = G.Must(y, err), append(l.params, scale, bias), op
		return G.Must(G.Mean(l.errors()))
	})
	m := newModel(t, d, 5)
	want := "w batchnorm_0.scale batchnorm_0.bias batchnorm_0.running_mean batchnorm_0.running_var"
	if got := namesOf(append(m.Params(), m.Buffers()...)); got != want {
		t.Fatalf("tensors are %s, want %s", got, want)
	}
	feed(m, 0)
	gradients(t, m)
	clear(m.Params()[0].Data.Bytes)
	copy(kernels.As[float32](m.Params()[1].Data), []float32{1, 2, 3})
	copy(kernels.As[float32](m.Params()[2].Data), []float32{10, 20, 30})
	if err := norm.SetStats(dense(tensor.Shape{3}, []float32{2, 2, 2}), dense(tensor.Shape{3}, []float32{4, 4, 1})); err != nil {
		t.Fatal(err)
	}
	if got, want := outputsOf(t, m), slices.Repeat([]float32{9, 18, 24}, 5); !slices.Equal(got, want) {
		t.Errorf("outputs = %v, want %v by the running statistics", got, want)
	}
	frozen, err := New(d.build)
	if err == nil {
		err = frozen.Freeze("batchnorm_0")
	}
	if err != nil || len(frozen.Observed()) > 0 || len(frozen.Params()) != 1 {
		t.Errorf("Freeze = %v, or the batch norm still learns", err)
	}
}

func TestUnnamedNodes(t *testing.T) {
	describe := func(named bool) describer {
		return func(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
			leaf := func(name string, init G.InitWFn, shape ...int) *G.Node {
				if !named {
					name = ""
				}
				return node(g, dt, name, init, shape...)
			}
			// With 2 rows x has the shape of v, and with 3 rows that of fixed. With 4 rows y has that of w.
			x, y := leaf("x", nil, rows, 4), leaf("t", nil, rows, 3)
			w, v := leaf("w", HeNormal(1, "w"), 4, 3), leaf("v", HeNormal(1, "v"), 2, 4)
			fixed := leaf("fixed", HeNormal(1, "fixed"), 3, 4)
			z := G.Must(G.Mul(x, w))
			extra := G.Must(G.Mul(G.Must(G.Mul(z, fixed)), G.Must(G.Transpose(v))))
			losses := G.Must(G.Add(G.Must(SquaredError(z, y)), G.Must(G.Sum(extra, 1))))
			return Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w, v}, Losses: losses, Outputs: z}
		}
	}
	for rows := 1; rows <= 5; rows++ {
		named, wantLoss, want := onRanks(t, describe(true), rows, 1, rows)
		m, loss, got := onRanks(t, describe(false), rows, 1, rows)
		compare(t, m, got, want, 1e-6)
		if !approx.Close(loss, wantLoss, 1e-6) || !(approx.MaxRelDiff(outputsOf(t, m), outputsOf(t, named), 1) < 1e-6) {
			t.Errorf("%d rows: loss = %v, want %v, or the outputs differ", rows, loss, wantLoss)
		}
		const wantNames = "input_0 input_1 param_0 param_1 node_0"
		if names := namesOf(slices.Concat(m.Inputs(), m.Params(), m.Buffers())); names != wantNames {
			t.Errorf("%d rows: names are %s, want %s", rows, names, wantNames)
		}
	}
	_, err := New(func(g *G.ExprGraph, rows int) (Net, error) {
		x, y, w := Input(g, "", rows, 3), Input(g, "", rows, 3), Param(g, "w", Zeros(), 3, 3)
		z := G.Must(G.Mul(x, w))
		return Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w}, Losses: G.Must(SquaredError(z, y)), Outputs: z}, nil
	})
	if err == nil || !strings.Contains(err.Error(), "merges Net.Inputs[0] and Net.Inputs[1] into one node") {
		t.Errorf("New = %v, want an error that says which nodes need names", err)
	}
}

func TestIntegerInputs(t *testing.T) {
	for _, dt := range []tensor.Dtype{tensor.Int, tensor.Int32, tensor.Int64} {
		m := newModel(t, func(g *G.ExprGraph, rows int, _ tensor.Dtype) Net {
			tokens, labels := node(g, tensor.Int, "tokens", nil, rows, 2), node(g, dt, "labels", nil, rows)
			table := constant(g, "table", []float32{0, 1, 2, 3, 4}, 5, 1)
			z := G.Must(G.ByIndices(table, G.Must(G.Reshape(tokens, tensor.Shape{2 * rows})), 0))
			z = G.Must(G.Reshape(z, tensor.Shape{rows, 2}))
			converted := G.Must(G.ConvType(labels, dt, tensor.Float32))
			losses := G.Must(G.Add(G.Must(Apply(op.CrossEntropyIndex{}, z, labels)), converted))
			return Net{Inputs: G.Nodes{tokens, labels}, Params: G.Nodes{table}, Losses: losses, Outputs: z}
		}, 2)
		copy(kernels.As[float32](m.Inputs()[0].Data), []float32{3, 3, 1, 1})
		copy(kernels.As[float32](m.Inputs()[1].Data), []float32{1, 1})
		loss, _ := gradients(t, m)
		if got := outputsOf(t, m); !slices.Equal(got, []float32{3, 3, 1, 1}) || !approx.Close(loss, 2+2*0.693147, 1e-6) {
			t.Errorf("%v: outputs %v and loss %v, want the tokens and 2 + 2 ln 2", dt, got, loss)
		}
		if x := m.Indices(); x[0].Below != 5 || x[1].Below != 2 || m.Notice() != "" {
			t.Errorf("%v: indices %v, want them below 5 and 2; notice %q", dt, x, m.Notice())
		}
	}
}

// unknownOp is an operator that only gorgonia's own machine can run.
type unknownOp struct{ G.Iop }

// scaled multiplies a layer's outputs by a scalar and a matrix that are not trained, and notes the nodes of each call.
type scaled struct {
	fallback         bool
	factors, mixings G.Nodes
	outputs          []*G.Value
	cost             G.Value
}

func (s *scaled) describe(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
	return withLoss(func(l *layer) *G.Node {
		factor := G.NewScalar(g, dt, G.WithName("factor"), G.WithValue(float32(1)))
		mixing := Param(g, "mixing", G.GlorotN(1), 3, 3)
		start := Param(g, "start", Zeros(), rows, 3)
		if s.fallback {
			start = G.Must(G.ApplyOp(unknownOp{}, start))
		}
		l.z = G.Must(G.Add(start, G.Must(G.Mul(G.Must(G.Mul(l.z, mixing)), factor))))
		s.factors, s.mixings, s.outputs = append(s.factors, factor), append(s.mixings, mixing), append(s.outputs, new(G.Value))
		G.Read(l.z, s.outputs[len(s.outputs)-1])
		cost := G.Must(G.Mean(l.errors()))
		G.Read(cost, &s.cost)
		return cost
	})(g, rows, dt)
}

func TestLetAndReadWorkOnTheNodesOfAnyCall(t *testing.T) {
	for _, fallback := range []bool{false, true} {
		s := &scaled{fallback: fallback}
		m := newModel(t, s.describe, 5)
		if got := namesOf(m.Buffers()); got != "mixing factor" || (m.Notice() != "") != fallback {
			t.Fatalf("buffers are %s, want mixing and factor; notice %q", got, m.Notice())
		}
		feed(m, 0)
		plain := outputsOf(t, m)
		if err := m.Compile(6); err != nil {
			t.Fatal(err)
		}
		feed(m, 0)
		expect := func(what string, factor float32) {
			t.Helper()
			runtime.GC()
			got := outputsOf(t, m)
			for i, v := range plain {
				if !approx.Close(float64(got[i]), float64(factor*v), 1e-6) {
					t.Fatalf("%s: output %d = %v, want %v times %v", what, i, got[i], factor, v)
				}
			}
			for call, read := range s.outputs {
				if *read == nil || !slices.Equal((*read).Data().([]float32), got) {
					t.Fatalf("%s: call %d of build has read %v, want %v", what, call, *read, got)
				}
			}
		}
		expect("another call of build", 1)
		for call, factor := range s.factors {
			if err := G.Let(factor, float64(call+2)); err != nil {
				t.Fatal(err)
			}
			expect("Let of a scalar", float32(call+2))
		}
		values := slices.Clone(kernels.As[float32](m.Buffers()[0].Data))
		err := errors.Join(G.Let(s.factors[0], float32(1)), G.Let(s.mixings[0], dense(tensor.Shape{3, 3}, values)))
		if err != nil {
			t.Fatal(err)
		}
		expect("Let of a matrix", 1)
		for i := range values {
			values[i] *= 4
		}
		expect("a write to that matrix", 4)

		m.Mask()[5] = 0
		if loss, _ := gradients(t, m); !approx.Close(float64(s.cost.Data().(float32)), loss/5, 1e-6) {
			t.Errorf("the cost that was read is %v, want %v", s.cost, loss/5)
		}
	}
}

func TestHabitsAllocateNothingInAStep(t *testing.T) {
	h := &habits{}
	m, err := New(h.build)
	succeeds(t, err)
	succeeds(t, m.Compile(4))
	step := func() {
		_, err := m.Backward(func(int, []float32) {})
		succeeds(t, err)
	}
	step()
	if n := testing.AllocsPerRun(3, step); n > 0 {
		t.Errorf("%v allocations per step, want 0", n)
	}
}

func TestWhatLetAndReadCannotDoIsReported(t *testing.T) {
	var w, rate *G.Node
	m := newModel(t, withLoss(func(l *layer) *G.Node {
		w, rate = l.w, G.NewScalar(l.g, l.dt, G.WithName("rate"))
		G.Read(G.Must(G.Neg(Input(l.g, "unlisted", l.rows, 1))), new(G.Value))
		return G.Must(G.Mul(rate, G.Must(G.Mean(l.errors()))))
	}), 3)
	if !strings.Contains(m.Notice(), "sets nothing: unlisted has no value") {
		t.Errorf("notice %q, want one about Read", m.Notice())
	}
	if _, err := m.Forward(); err == nil || !strings.Contains(err.Error(), "rate has no value") {
		t.Errorf("Forward = %v, want an error about rate", err)
	}
	if err := G.Let(rate, float32(1)); err != nil {
		t.Fatal(err)
	}
	gradients(t, m)
	if err := G.Let(w, dense(w.Shape(), make([]float32, 15))); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Forward(); err == nil || !strings.Contains(err.Error(), "Let can't change w") {
		t.Errorf("Forward = %v, want an error about w", err)
	}
}

func TestRowsMayBeCombinedWithTheMask(t *testing.T) {
	d := withLoss(func(l *layer) *G.Node {
		mask := Mask(l.g, l.rows)
		sums, count := G.Must(Apply(op.AllSum{}, G.Must(G.Mul(mask, l.z)))), G.Must(Apply(op.AllSum{}, G.Must(G.Sum(mask))))
		return G.Must(SquaredError(G.Must(G.BroadcastSub(l.z, G.Must(G.Div(sums, count)), nil, []byte{0})), l.y))
	})
	_, _, want := onRanks(t, d, 7, 1, 7)
	m, _, got := onRanks(t, d, 7, 3, 3)
	compare(t, m, got, want, 1e-5)
}

// Checkpoints of released versions have a program's only unnamed parameter under the name that gorgonia prints.
func TestASingleUnnamedParameterKeepsItsName(t *testing.T) {
	m := newModel(t, withLoss(func(l *layer) *G.Node {
		l.params = append(l.params, Param(l.g, "", Zeros(), 3))
		return G.Must(G.Mul(l.z, l.params[1]))
	}), 3)
	if got, want := namesOf(m.Params()), "w "+G.NewScalar(G.NewGraph(), tensor.Float32).Name(); got != want {
		t.Errorf("the parameters are %s, want %s", got, want)
	}
}

package graph

import (
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// layer is a linear layer with three outputs, from which tests make losses.
type layer struct {
	g          *G.ExprGraph
	rows       int
	dt         tensor.Dtype
	x, y, w, z *G.Node
	params     G.Nodes
}

func (l *layer) number(v float64) *G.Node {
	if l.dt == tensor.Float32 {
		return G.NewConstant(float32(v))
	}
	return G.NewConstant(v)
}

func (l *layer) errors() *G.Node { return G.Must(G.Square(G.Must(G.Sub(l.z, l.y)))) }

func (l *layer) penalty() *G.Node { return G.Must(G.Sum(G.Must(G.Square(l.w)))) }

// withLoss describes a layer with a loss.
func withLoss(loss func(l *layer) *G.Node) describer {
	return func(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
		l := &layer{g: g, rows: rows, dt: dt, x: node(g, dt, "x", nil, rows, 5), y: node(g, dt, "y", nil, rows, 3)}
		l.w = node(g, dt, "w", HeNormal(1, "w"), 5, 3)
		l.z, l.params = G.Must(G.Mul(l.x, l.w)), G.Nodes{l.w}
		losses := loss(l)
		return Net{Inputs: G.Nodes{l.x, l.y}, Params: l.params, Losses: losses, Outputs: l.z}
	}
}

func (d describer) build(g *G.ExprGraph, rows int) (Net, error) {
	return d(g, rows, tensor.Float32), nil
}

// onRanks computes the mean loss and gradients of samples 0 to batch-1, which several ranks share.
// It returns the model of rank 0, after it has absorbed the step's statistics.
func onRanks(t *testing.T, d describer, batch, ranks, rows int) (first *Model, loss float64, grads [][]float32) {
	t.Helper()
	var mu sync.Mutex
	var seen []float32
	accumulate := func(to, from []float32, by float32) []float32 {
		if to == nil {
			to = make([]float32, len(from))
		}
		for i, v := range from {
			to[i] += v * by
		}
		return to
	}
	collectivetest.Run(t, ranks, func(t testing.TB, rank int, c *collective.Comm) {
		m := newModel(t, d, rows)
		feed(m, rank*rows)
		samples := []int{}
		for r := range rows {
			m.Mask()[r] = 0
			if rank*rows+r < batch {
				m.Mask()[r], samples = 1, append(samples, rank*rows+r)
			}
		}
		m.SetBatchSize(batch)
		m.Draw(1, 0, samples)
		m.SumBy(func(x []float32) error { return c.AllReduce(kernels.Of(x), kernels.Sum) })
		own, ownGrads := gradients(t, m)
		mu.Lock()
		defer mu.Unlock()
		if grads == nil {
			grads = make([][]float32, len(ownGrads))
		}
		for i, g := range ownGrads {
			grads[i] = accumulate(grads[i], g, 1/float32(batch))
		}
		loss, seen = loss+own/float64(batch), accumulate(seen, m.Observed(), 1)
		if rank == 0 {
			first = m
		}
	})
	first.Absorb(seen, batch)
	return first, loss, grads
}

// onGorgonia computes a scalar loss and its gradients for samples 0 to batch-1 on gorgonia's machine, in float64.
func onGorgonia(t *testing.T, d describer, batch int) (loss float64, grads [][]float32) {
	t.Helper()
	m, g := newModel(t, d, batch), G.NewGraph()
	feed(m, 0)
	net := d(g, batch, tensor.Float64)
	for i, n := range net.Inputs {
		let(t, n, widen(kernels.As[float32](m.Inputs()[i].Data)))
	}
	var cost G.Value
	G.Read(net.Losses, &cost)
	nodes, err := G.Grad(G.Must(G.Sum(net.Losses)), net.Params...)
	if err == nil {
		err = G.NewTapeMachine(g).RunAll()
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		wide, _ := float64s(n.Value())
		grad := make([]float32, len(wide))
		for i, v := range wide {
			grad[i] = float32(v)
		}
		grads = append(grads, grad)
	}
	values, _ := float64s(cost)
	return values[0], grads
}

// agreesWithGorgonia compares seven samples, shared in several ways, with gorgonia's own result.
func agreesWithGorgonia(t *testing.T, d describer) {
	t.Helper()
	wantLoss, want := onGorgonia(t, d, 7)
	for _, c := range []struct{ ranks, rows int }{{1, 7}, {3, 4}, {7, 1}} {
		m, loss, grads := onRanks(t, d, 7, c.ranks, c.rows)
		if !approx.Close(loss, wantLoss, 1e-5) || m.Notice() != "" {
			t.Errorf("%d ranks: loss = %v, gorgonia's is %v; notice %q", c.ranks, loss, wantLoss, m.Notice())
		}
		compare(t, m, grads, want, 1e-4)
	}
}

func TestScalarLossesAreThoseOfTheGlobalBatch(t *testing.T) {
	mean := func(l *layer) *G.Node { return G.Must(G.Mean(l.errors())) }
	sum := func(l *layer) *G.Node { return G.Must(G.Sum(l.errors())) }
	for name, loss := range map[string]func(l *layer) *G.Node{
		"mean":          mean,
		"sum":           sum,
		"mean of sums":  func(l *layer) *G.Node { return G.Must(G.Mean(G.Must(G.Sum(l.errors(), 1)))) },
		"sum of means":  func(l *layer) *G.Node { return G.Must(G.Sum(G.Must(G.Mean(l.errors(), 0)))) },
		"negated":       func(l *layer) *G.Node { return G.Must(G.Neg(G.Must(G.Mul(l.number(0.3), mean(l))))) },
		"sum over rows": func(l *layer) *G.Node { return G.Must(G.Div(sum(l), l.number(float64(l.rows)))) },
		"divided first": func(l *layer) *G.Node {
			return G.Must(G.Sum(G.Must(G.Square(G.Must(G.Div(l.z, l.number(math.Sqrt(float64(l.rows)))))))))
		},
		"rows in a node": func(l *layer) *G.Node {
			return G.Must(G.Div(sum(l), G.NewScalar(l.g, l.dt, G.WithName("n"), G.WithValue(l.number(float64(l.rows)).Value()))))
		},
		"mean, sum and penalty": func(l *layer) *G.Node {
			both := G.Must(G.Sub(mean(l), G.Must(G.Sum(G.Must(G.Tanh(l.z))))))
			return G.Must(G.Add(both, G.Must(G.Mul(l.penalty(), l.number(0.1)))))
		},
		"penalty over rows": func(l *layer) *G.Node {
			return G.Must(G.Add(mean(l), G.Must(G.Mul(l.number(2/float64(l.rows)), l.penalty()))))
		},
		"dot product": func(l *layer) *G.Node {
			return G.Must(G.Mul(G.Must(G.Sum(l.errors(), 1)), G.Must(G.Sum(l.z, 1))))
		},
		"time steps stacked": func(l *layer) *G.Node {
			return G.Must(G.Mean(G.Must(G.Square(G.Must(G.Concat(0, l.z, G.Must(G.Sub(l.z, l.y))))))))
		},
		"rows last": func(l *layer) *G.Node {
			return G.Must(G.Mean(G.Must(G.Square(G.Must(G.Transpose(l.z))))))
		},
		"BinaryXent": func(l *layer) *G.Node {
			return G.Must(G.Mean(G.Must(G.BinaryXent(G.Must(G.Sigmoid(l.z)), l.y))))
		},
	} {
		t.Run(name, func(t *testing.T) { agreesWithGorgonia(t, withLoss(loss)) })
	}
}

func TestALeftoverGradChangesNothing(t *testing.T) {
	describe := func(leftover bool) describer {
		return withLoss(func(l *layer) *G.Node {
			v := Param(l.g, "v", Fill(0.5), 3)
			l.params = append(l.params, v)
			cost := G.Must(G.Mean(G.Must(G.Square(G.Must(G.Mul(G.Must(G.Dropout(l.errors(), 0.5)), v))))))
			if leftover {
				if _, err := G.Grad(cost, l.params...); err != nil {
					t.Error(err)
				}
			}
			return cost
		})
	}
	_, _, want := onRanks(t, describe(false), 4, 1, 4)
	m, _, got := onRanks(t, describe(true), 4, 1, 4)
	compare(t, m, got, want, 0)
}

func TestRefusalsNameTheCallAndTheWayOut(t *testing.T) {
	perRow := func(l *layer, z *G.Node) *G.Node { return G.Must(G.Sum(G.Must(G.Square(G.Must(G.Sub(z, l.y)))), 1)) }
	centred := func(x *G.Node) *G.Node { return G.Must(G.BroadcastSub(x, G.Must(G.Mean(x, 0)), nil, []byte{0})) }
	outside := withLoss(func(l *layer) *G.Node { return G.Must(G.Mean(l.z)) })(G.NewGraph(), 100, tensor.Float32)
	cases := map[string]describer{
		"Net.Losses depends on other rows of the batch through G.Sum or G.Mean": withLoss(func(l *layer) *G.Node {
			zeros := Param(l.g, "zeros", Zeros(), 5, 3) // which must not hide it
			l.params = append(l.params, zeros)
			return perRow(l, G.Must(G.Add(l.z, G.Must(G.Mul(centred(l.x), zeros)))))
		}),
		"Net.Outputs depends on other rows of the batch through G.SoftMax": withLoss(func(l *layer) *G.Node {
			losses := perRow(l, l.z)
			l.z = G.Must(G.SoftMax(l.z, 0))
			return losses
		}),
		"other rows of the batch through G.Mul": withLoss(func(l *layer) *G.Node {
			return G.Must(G.Mean(G.Must(G.Tanh(G.Must(G.Sum(G.Must(G.Mul(l.z, G.Must(G.Transpose(l.y)))), 1))))))
		}),
		"G.Sqrt is applied to the whole batch": withLoss(func(l *layer) *G.Node {
			return G.Must(G.Sqrt(G.Must(G.Mean(l.errors()))))
		}),
		"G.Div is applied to the whole batch": withLoss(func(l *layer) *G.Node {
			return G.Must(G.Div(G.Must(G.Sum(l.errors())), G.Must(G.Sum(l.y))))
		}),
		"differently from a mean or a sum": withLoss(func(l *layer) *G.Node {
			return G.Must(G.Div(G.Must(G.Sum(l.errors())), l.number(float64(l.rows-1))))
		}),
		"shape of parameter b depends on the batch size": withLoss(func(l *layer) *G.Node {
			l.params = append(l.params, Param(l.g, "b", Zeros(), l.rows, 3))
			return G.Must(G.Mean(G.Must(G.Add(l.z, l.params[1]))))
		}),
		"noise has random values": withLoss(func(l *layer) *G.Node {
			return perRow(l, G.Must(G.Add(l.z, Param(l.g, "noise", G.GlorotN(1), l.rows, 3))))
		}),
		"Dropout is applied to a node that doesn't have the batch's rows": withLoss(func(l *layer) *G.Node {
			return perRow(l, G.Must(G.Mul(l.x, G.Must(G.Dropout(l.w, 0.5)))))
		}),
		"G.Set": withLoss(func(l *layer) *G.Node {
			G.Set(l.w, G.Must(G.Neg(l.w)))
			return perRow(l, l.z)
		}),
		"x is float64": func(g *G.ExprGraph, rows int, _ tensor.Dtype) Net {
			return perceptron(g, rows, tensor.Float64)
		},
		"create all nodes inside build": func(*G.ExprGraph, int, tensor.Dtype) Net { return outside },
	}
	for want, d := range cases {
		_, err := New(d.build)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasSuffix(err.Error(), orOwnLoop) ||
			strings.Contains(err.Error(), "2 rows") {
			t.Errorf("New = %v, want an error with %q and the way out", err, want)
		}
	}
}

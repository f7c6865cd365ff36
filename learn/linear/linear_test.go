package linear

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/matrixtest"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

var losses = []Loss{Squared, Logistic, Softmax, Poisson, Huber}

const columns = 6

// sample has a target that suits the loss, and follows from the first three columns. The first lies around a mean.
func sample(l Loss, rows int, mean float32) table.Memory {
	m, random := matrixtest.Random(1, rows, columns, 0.6, mean), rand.New(rand.NewPCG(2, 0))
	m.Classes = map[Loss][]string{Logistic: {"a", "b"}, Softmax: {"a", "b", "c"}}[l]
	for row := range slices.Chunk(m.Dense, columns) {
		y := float64(0.2*(row[0]-mean)-0.5*row[1]+0.3*row[2]) + random.NormFloat64()
		switch {
		case l.Classifies():
			y = min(max(math.Ceil(y), 0), float64(len(m.Classes)-1))
		case l == Poisson:
			y = math.Floor(math.Exp(y / 2))
		}
		m.Target = append(m.Target, float32(y))
	}
	return m
}

// meanLoss follows the documentation. Its parameters are the coefficients, column by column, and then the intercepts.
func meanLoss(l Loss, m table.Memory, parameters []float64) float64 {
	k := len(parameters) / (columns + 1)
	var sum, weight float64
	z := make([]float64, k)
	for i, w := range m.Weight {
		copy(z, parameters[columns*k:])
		for at, coefficient := range parameters[:columns*k] {
			z[at%k] += coefficient * float64(m.Dense[i*columns+at/k])
		}
		y := float64(m.Target[i])
		loss := (z[0] - y) * (z[0] - y) / 2
		switch {
		case l == Huber && !approx.Equal(z[0], y, 1):
			loss = approx.Diff(z[0], y) - 0.5
		case l == Poisson:
			loss = math.Exp(z[0]) - y - y*(z[0]-math.Log(max(y, 1)))
		case l == Logistic:
			loss = math.Log(1+math.Exp(z[0])) - y*z[0]
		case l == Softmax:
			loss = math.Log(math.Exp(z[0])+math.Exp(z[1])+math.Exp(z[2])) - z[int(y)]
		}
		sum, weight = sum+float64(w)*loss, weight+float64(w)
	}
	return sum / weight
}

func parametersOf(m *Model) (parameters []float64) {
	for _, name := range m.Columns {
		for _, w := range m.Coefficients()[name] {
			parameters = append(parameters, float64(w))
		}
	}
	return append(parameters, m.Intercept...)
}

func difference(x []float64, i int, step float64, f func(x []float64) float64) float64 {
	up, down := slices.Clone(x), slices.Clone(x)
	up[i], down[i] = x[i]+step, x[i]-step
	return (f(up) - f(down)) / (2 * step)
}

func TestGradientsAreDifferences(t *testing.T) {
	for _, l := range losses {
		rows := matrixtest.Table(t, sample(l, 200, 100))
		learntest.Run(t, 1, func(s *worker.Session) error {
			p, err := newProblem(s, rows, Options{Loss: l, L2: 0.1, Delta: 1}, matrix.Resume(s, "test", rows), new(spread))
			if err != nil {
				return err
			}
			x, gradient := make([]float64, p.size()), make([]float64, p.size())
			for i := range x {
				x[i] = math.Sin(float64(i)) / 4
			}
			if _, err := p.evaluate(x, gradient); err != nil {
				return err
			}
			for i := range x {
				want := difference(x, i, 2e-3, func(x []float64) float64 {
					v, _ := p.evaluate(x, make([]float64, len(x))) // the session keeps the error
					return v
				})
				if !approx.Equal(gradient[i], want, 3e-4) {
					t.Errorf("%s: derivative %d is %v, want %v", l, i, gradient[i], want)
				}
			}
			return s.Err()
		})
	}
}

func TestFitIsOptimal(t *testing.T) {
	for _, l := range losses {
		for _, o := range []Options{{}, {L2: 0.1}, {L1: 0.03}, {L1: 0.03, L2: 0.05}} {
			o.Loss, o.Tolerance = l, 1e-5
			m := sample(l, 400, 0)
			t.Run(fmt.Sprint(l, " ", o.L1, " ", o.L2), func(t *testing.T) {
				matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
					model := matrixtest.Fit(t, Fit, rows, o)
					if !model.Converged || model.Iterations > 60 {
						t.Fatalf("metrics %v, want convergence within 60 iterations", model.Metrics())
					}
					x, zeros := parametersOf(model), 0
					objective := meanLoss(l, m, x)
					matrixtest.Near(t, "loss", model.Metrics()["loss"], objective, 1e-6)
					for i, w := range x {
						slope := difference(x, i, 1e-6, func(x []float64) float64 { return meanLoss(l, m, x) })
						want, bound := 0.0, 1e-4
						switch {
						case i >= columns*model.Outputs():
						case w == 0:
							zeros, bound = zeros+1, bound+o.L1
						default:
							want = -math.Copysign(o.L1, w) - o.L2*w
							objective += o.L1*math.Abs(w) + o.L2/2*w*w
						}
						matrixtest.Near(t, fmt.Sprint("the loss's derivative ", i), slope, want, bound)
					}
					matrixtest.Near(t, "objective", model.Objective, objective, 1e-6)
					if zeros > 0 != (o.L1 > 0) {
						t.Errorf("%d coefficients are 0", zeros)
					}
				})
			})
		}
	}
}

func TestLargeMeansAndScalesChangeNothing(t *testing.T) {
	plain := sample(Squared, 500, 0)
	far := plain
	far.Dense, far.Target = slices.Clone(plain.Dense), slices.Clone(plain.Target)
	for i := range far.Target {
		row, was := far.Dense[i*columns:], plain.Dense[i*columns:]
		row[0], row[1], row[2], far.Target[i] = row[0]+1e6, row[1]*0x1p30, row[2]*0x1p-30, far.Target[i]+1e5
		was[0], plain.Target[i] = row[0]-1e6, far.Target[i]-1e5
	}
	want := matrixtest.Fit(t, Fit, matrixtest.Table(t, plain), Options{})
	matrixtest.Both(t, far, func(t *testing.T, rows *table.Table) {
		got := matrixtest.Fit(t, Fit, rows, Options{})
		matrixtest.Near(t, "objective", got.Objective, want.Objective, 1e-6)
		matrixtest.Near(t, "loss by the coefficients", meanLoss(Squared, far, parametersOf(got)), want.Objective, 1e-6)
	})
}

func TestTheScaleOfTheTargetDoesNotMatter(t *testing.T) {
	rmse := func(unit float32) float64 {
		m := sample(Squared, 300, 0)
		for i := range m.Target {
			m.Target[i] *= unit
		}
		return matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{}).metrics["rmse"] / float64(unit)
	}
	want := rmse(1)
	for _, unit := range []float32{0x1p-100, 0x1p-60, 0x1p60, 0x1p100} {
		if got := rmse(unit); !approx.Equal(got, want, 1e-5) {
			t.Errorf("targets times %v: the RMSE is %v times that, want %v", unit, got, want)
		}
	}
}

func TestScoresAndValidation(t *testing.T) {
	for _, l := range []Loss{Poisson, Logistic, Softmax} {
		m, valid := sample(l, 300, 50), sample(l, 500, 50)
		model := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{Loss: l, Validation: matrixtest.Table(t, valid)})
		matrixtest.Near(t, "val_loss", model.Metrics()["val_loss"], meanLoss(l, valid, parametersOf(model)), 1e-6)
		var weight, right, squares float64
		scores, k := matrixtest.Scores(t, model, valid), model.Outputs()
		for i, w := range valid.Weight {
			z := scores[i*k:][:k]
			squares += float64(w) * math.Pow(math.Exp(float64(z[0]))-float64(valid.Target[i]), 2)
			if k == 1 {
				z = []float32{0, z[0]}
			}
			weight += float64(w)
			if slices.Index(z, slices.Max(z)) == int(valid.Target[i]) {
				right += float64(w)
			}
		}
		if l == Poisson {
			matrixtest.Near(t, "val_rmse", model.Metrics()["val_rmse"], math.Sqrt(squares/weight), 1e-5)
		} else {
			matrixtest.Near(t, "val_accuracy", model.Metrics()["val_accuracy"], right/weight, 1e-12)
		}
		valid.Dense[0] = 0 // a shifted column that a sparse row lacks
		matrixtest.Scores(t, model, valid)
	}
}

func TestSameBitsOnAnyRanks(t *testing.T) {
	matrixtest.Alike(t, Fit, matrixtest.Table(t, sample(Softmax, 3300, 100)), Options{L2: 1e-3})
	matrixtest.Alike(t, Fit, matrixtest.Table(t, matrixtest.Sparse(sample(Logistic, 3300, 100))), Options{L1: 1e-2})
}

func TestMoreIterationsGoOn(t *testing.T) {
	rows := matrixtest.Table(t, sample(Softmax, 300, 0))
	var short, resumed *Model
	learntest.Run(t, 1, func(s *worker.Session) (err error) {
		if short, err = Fit(s, rows, Options{Iterations: 2}); err == nil {
			resumed, err = Fit(s, rows, Options{})
		}
		return err
	})
	if short.Converged || short.Iterations != 2 || short.Objective <= resumed.Objective {
		t.Errorf("metrics %v after 2 iterations, and %v after all", short.Metrics(), resumed.Metrics())
	}
	matrixtest.Same(t, resumed, matrixtest.Fit(t, Fit, rows, Options{}), "resumed")
}

func TestTargetsThatAreMetExactly(t *testing.T) {
	for name, c := range map[string]struct {
		loss   Loss
		target func(x float32) float32
	}{
		"constant":  {Squared, func(float32) float32 { return 3 }},
		"line":      {Squared, func(x float32) float32 { return 2*x + 1 }},
		"steep":     {Poisson, func(x float32) float32 { return float32(math.Exp(float64(x))) }},
		"separable": {Logistic, func(x float32) float32 { return float32(math.Float32bits(x) >> 31) }},
	} {
		m := sample(c.loss, 300, 0)
		for i := range m.Target {
			m.Target[i] = c.target(m.Dense[i*columns])
		}
		if model := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{Loss: c.loss}); !model.Converged || !(model.Objective < 1e-3) {
			t.Errorf("%s: metrics %v, want convergence to a loss near 0", name, model.Metrics())
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		sample Loss
		change func(m *table.Memory)
		o      Options
		want   string
	}{
		{Squared, nil, Options{L1: -1}, "l1 is -1"},
		{Squared, nil, Options{L2: math.NaN()}, "l2 is NaN"},
		{Squared, nil, Options{Delta: 2}, "only the huber loss"},
		{Squared, nil, Options{Loss: "hinge"}, `unknown loss "hinge"`},
		{Squared, nil, Options{Loss: Softmax}, "needs classes"},
		{Logistic, nil, Options{Loss: Poisson}, "needs numbers"},
		{Softmax, nil, Options{Loss: Logistic}, "needs 2 classes"},
		{Softmax, nil, Options{Validation: matrixtest.Table(t, sample(Logistic, 9, 0))}, "different classes"},
		{Squared, nil, Options{Validation: matrixtest.Table(t, matrixtest.Random(1, 9, 2, 1, 0))}, "has 2 columns, want the 6"},
		{Squared, func(m *table.Memory) { m.Target = nil }, Options{}, "no target"},
		{Squared, func(m *table.Memory) { clear(m.Weight) }, Options{}, "weights of all rows are 0"},
		{Squared, func(m *table.Memory) { m.Dense[2] = float32(math.NaN()) }, Options{}, `column "2" has 1 missing values`},
		{Squared, func(m *table.Memory) { m.Dense[2] = 1e30 }, Options{}, `column "2" has values as large as 1e+30,`},
		{Squared, func(m *table.Memory) { clear(m.Dense); m.Columns[1].Categories = []string{"x"} }, Options{}, `column "1" has categories`},
		{Softmax, func(m *table.Memory) { clear(m.Target) }, Options{}, `only the class "a"`},
		{Poisson, func(m *table.Memory) { clear(m.Target) }, Options{Loss: Poisson}, "0 in all rows"},
		{Poisson, func(m *table.Memory) { m.Target[1050] = -1 }, Options{Loss: Poisson}, "negative in row 1051"},
	} {
		m := sample(c.sample, 1100, 0)
		if c.change != nil {
			c.change(&m)
		}
		matrixtest.Refused(t, Fit, m, c.o, c.want)
	}
}

func TestANegativeCountIsNamedByItsRowBeforeAnySplit(t *testing.T) {
	m := sample(Poisson, 1500, 0)
	m.Target[1400] = -1
	rest, _ := matrixtest.Table(t, m).Split(0.01, 1)
	train, held := rest.Split(0.5, 2)
	err := learntest.Try(t, 2, func(s *worker.Session) error {
		_, err := Fit(s, train, Options{Loss: Poisson, Validation: held})
		return err
	})
	if want := "negative in row 1401 "; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

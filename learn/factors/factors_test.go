package factors

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"

	"github.com/gorun-ml/gorun/learn/internal/matrixtest"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

var methods = []Method{Exact, Randomised}

// svd decomposes the rows, each times the root of its weight.
func svd(t *testing.T, m table.Memory, centred bool) (values []float64, vectors *mat.Dense) {
	n, d := len(m.Weight), len(m.Columns)
	a := mat.NewDense(n, d, nil)
	for j := range d {
		var sum, weight float64
		for i, w := range m.Weight {
			weight += float64(w)
			if centred {
				sum += float64(w) * float64(m.Dense[i*d+j])
			}
		}
		for i, w := range m.Weight {
			a.Set(i, j, math.Sqrt(float64(w))*(float64(m.Dense[i*d+j])-sum/weight))
		}
	}
	var s mat.SVD
	if !s.Factorize(a, mat.SVDThinV) {
		t.Fatal("gonum's SVD has not converged")
	}
	vectors = new(mat.Dense)
	s.VTo(vectors)
	return s.Values(nil), vectors
}

// covariances are the weighted means of projected columns, and their covariances with the factor n/(n − 1).
func covariances(scores, weights []float32) (means, c []float64) {
	n := len(weights)
	k, total := len(scores)/n, 0.0
	means, c = make([]float64, k), make([]float64, k*k)
	for _, w := range weights {
		total += float64(w)
	}
	for at, v := range scores {
		means[at%k] += float64(weights[at/k]) * float64(v) / total
	}
	for i, w := range weights {
		for at := range c {
			a, b := at/k, at%k
			c[at] += float64(w) * (float64(scores[i*k+a]) - means[a]) * (float64(scores[i*k+b]) - means[b]) / total * float64(n) / float64(n-1)
		}
	}
	return means, c
}

func TestComponentsAreThoseOfTheSVD(t *testing.T) {
	const k = 4
	for _, c := range []struct {
		columns   int
		mean      float32
		uncentred bool
	}{{130, 0, false}, {30, 1e6, false}, {30, 0, true}, {30, 1e3, true}, {k, 0, false}} {
		m := matrixtest.Random(1, 1100, c.columns, 0.4, c.mean)
		values, vectors := svd(t, m, !c.uncentred)
		for _, method := range methods {
			t.Run(fmt.Sprint(method, c), func(t *testing.T) {
				matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
					model := matrixtest.Fit(t, Fit, rows, Options{Components: k, Uncentred: c.uncentred, Method: method, Tolerance: 1e-6})
					means, covariance := covariances(matrixtest.Scores(t, model, m), m.Weight)
					for i := range k {
						matrixtest.Near(t, fmt.Sprint("singular value ", i), model.Singular[i], values[i], 1e-5*values[i])
						matrixtest.Near(t, fmt.Sprint("variance ", i), model.Variance[i], covariance[i*k+i], 1e-4*model.Variance[i])
						want := mat.Col(nil, i, vectors)
						if -floats.Min(want) > floats.Max(want) {
							floats.Scale(-1, want)
						}
						for j, v := range model.Component(i) {
							matrixtest.Near(t, fmt.Sprintf("column %d of component %d", j, i), float64(v), want[j], 2e-4)
						}
						if !c.uncentred {
							matrixtest.Near(t, fmt.Sprint("mean ", i), means[i], 0, 1e-5)
							matrixtest.Near(t, fmt.Sprint("explained ", i), model.Explained[i], values[i]*values[i]/floats.Dot(values, values), 1e-5)
						}
					}
				})
			})
		}
	}
}

// Only three columns vary, and one of them is the sum of the others.
func TestWhiteningWhereTheRankIsLow(t *testing.T) {
	const k, d = 4, 40
	m := matrixtest.Random(2, 300, d, 1, 0)
	for row := range slices.Chunk(m.Dense, d) {
		clear(row[2:])
		row[5], row[6] = row[0]+row[1], 3
	}
	for _, method := range methods {
		matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
			model := matrixtest.Fit(t, Fit, rows, Options{Components: k, Whiten: true, Method: method})
			_, covariance := covariances(matrixtest.Scores(t, model, m), m.Weight)
			for at, want := range [k * k]float64{0: 1, k + 1: 1} {
				matrixtest.Near(t, fmt.Sprint(method, ": covariance ", at), covariance[at], want, 1e-4)
			}
			matrixtest.Near(t, "explained variance", model.Metrics()["explained_variance"], 1, 1e-5)
		})
	}
	clear(m.Dense)
	for _, method := range methods {
		if model := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{Whiten: true, Method: method}); slices.Max(matrixtest.Scores(t, model, m)) != 0 || !model.Converged {
			t.Errorf("%s: a table of zeros has the metrics %v", method, model.Metrics())
		}
	}
}

func TestLeadingFindsRepeatedEigenvalues(t *testing.T) {
	const d, k = 140, 6
	for name, value := range map[string]func(i int) float64{
		"distinct": func(i int) float64 { return 1 / float64(i+1) },
		"repeated": func(i int) float64 { return 1 / float64(max(i, 4)) },
		"low rank": func(i int) float64 { return float64(max(3-i, 0)) },
		"flat":     func(int) float64 { return 1 },
	} {
		a, order := make([]float64, d*d), rand.New(rand.NewPCG(1, 1)).Perm(d)
		for i, at := range order {
			a[at*d+at] = value(i)
		}
		values, vectors, err := leading(a, d, k)
		if err != nil {
			t.Fatal(err)
		}
		image := make([]float64, d)
		for i, v := range vectors {
			matrixtest.Near(t, fmt.Sprint(name, ": value ", i), values[i], value(i), 1e-10)
			multiply(image, a, v)
			floats.AddScaled(image, -values[i], v)
			matrixtest.Near(t, fmt.Sprint(name, ": residual ", i), floats.Norm(image, 2), 0, 1e-6)
			for _, u := range vectors[:i] {
				matrixtest.Near(t, name+": the product of two vectors", floats.Dot(u, v), 0, 1e-10)
			}
		}
	}
}

func TestApplyProjectsATable(t *testing.T) {
	m := matrixtest.Random(3, 1100, 8, 0.5, 100)
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		model := matrixtest.Fit(t, Fit, rows, Options{Components: 3})
		var got, weights []float32
		learntest.Run(t, 1, func(s *worker.Session) error {
			projected, err := model.Apply(s, rows)
			if err != nil {
				return err
			}
			if _, err := model.Apply(s, projected); err == nil || projected.Columns()[2].Name != "component3" {
				t.Errorf("the columns are %v, and projecting them again gives the error %v", projected.Columns(), err)
			}
			blocks, err := projected.Share(s)
			for _, b := range blocks {
				got, weights = append(got, b.Dense...), append(weights, b.Weight...)
			}
			return err
		})
		if !slices.Equal(weights, m.Weight) {
			t.Error("the weights have not carried over")
		}
		for i, want := range matrixtest.Scores(t, model, m) {
			matrixtest.Near(t, fmt.Sprint("value ", i), float64(got[i]), float64(want), 1e-5)
		}
	})
}

func TestSameBitsOnAnyRanks(t *testing.T) {
	matrixtest.Both(t, matrixtest.Random(4, 3300, 30, 0.3, 100), func(t *testing.T, rows *table.Table) {
		for _, method := range methods {
			matrixtest.Alike(t, Fit, rows, Options{Components: 6, Method: method, Tolerance: 1e-6})
		}
	})
}

func TestTooFewIterationsAreReported(t *testing.T) {
	rows := matrixtest.Table(t, matrixtest.Random(5, 200, 60, 1, 0))
	if model := matrixtest.Fit(t, Fit, rows, Options{Method: Randomised, Iterations: 1}); model.Converged || model.Passes != 2 {
		t.Errorf("metrics %v, want 2 passes without convergence", model.Metrics())
	}
}

func TestRefusals(t *testing.T) {
	m := matrixtest.Random(1, 10, 3, 1, 0)
	matrixtest.Refused(t, Fit, m, Options{Components: -1}, "components is -1")
	matrixtest.Refused(t, Fit, m, Options{Components: 4}, "the table has 3 columns")
	matrixtest.Refused(t, Fit, m, Options{Method: "fast"}, `unknown method "fast"`)
	matrixtest.Refused(t, Fit, matrixtest.Random(1, 1, 3, 1, 0), Options{}, "at least 2")
	matrixtest.Refused(t, Fit, matrixtest.Random(1, 2, mostExact+1, 0, 0), Options{Method: Exact}, "choose randomised")
	m.Dense[1] = float32(math.NaN())
	matrixtest.Refused(t, Fit, m, Options{}, "encode.Fit")
}

// Package matrixtest has the tables and the checks that the tests of linear models, k-means and PCA share.
package matrixtest

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/worker"
)

// Random returns a random dense table with correlated columns and row weights from 0 to 3. The share parameter is
// the approximate fraction of values that are nonzero. The first column is always nonzero, and the mean parameter
// is added to it.
func Random(seed uint64, rows, columns int, share float64, mean float32) table.Memory {
	random := rand.New(rand.NewPCG(seed, 0))
	m := table.Memory{Columns: make([]table.Column, columns), Dense: make([]float32, rows*columns)}
	for row := range slices.Chunk(m.Dense, columns) {
		common := random.NormFloat64()
		for j := range row {
			if j == 0 || random.Float64() < share {
				row[j] = float32((random.NormFloat64() + common + 0.5) * 3 / float64(j+1))
			}
		}
		row[0] += mean
		m.Weight = append(m.Weight, float32(random.IntN(7))/2)
	}
	return m
}

// Sparse converts the dense table m to compressed sparse row (CSR) form.
func Sparse(m table.Memory) table.Memory {
	dense := m.Dense
	m.Dense, m.Starts = nil, []int32{0}
	for row := range slices.Chunk(dense, len(m.Columns)) {
		for j, v := range row {
			if v != 0 {
				m.Index, m.Values = append(m.Index, int32(j)), append(m.Values, v)
			}
		}
		m.Starts = append(m.Starts, int32(len(m.Index)))
	}
	return m
}

// Table returns m as a table.
func Table(t testing.TB, m table.Memory) *table.Table {
	t.Helper()
	rows, err := table.Of(m)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// Both runs f in two subtests: on the dense table m, and on its sparse equivalent.
func Both(t *testing.T, m table.Memory, f func(t *testing.T, rows *table.Table)) {
	t.Helper()
	t.Run("dense", func(t *testing.T) { f(t, Table(t, m)) })
	t.Run("sparse", func(t *testing.T) { f(t, Table(t, Sparse(m))) })
}

// A Learner is a training function under test, such as linear.Fit, with options O and model M.
type Learner[O any, M learn.Model] func(s *worker.Session, t *table.Table, o O) (M, error)

// Fit trains a model on a single rank and returns it. It fails the test on an error.
func Fit[O any, M learn.Model](t testing.TB, fit Learner[O, M], rows *table.Table, o O) (model M) {
	t.Helper()
	learntest.Run(t, 1, func(s *worker.Session) (err error) {
		model, err = fit(s, rows, o)
		return err
	})
	return model
}

// Refused checks that fitting on two ranks fails with an error containing want.
func Refused[O any, M learn.Model](t testing.TB, fit Learner[O, M], m table.Memory, o O, want string) {
	t.Helper()
	rows := Table(t, m)
	err := learntest.Try(t, 2, func(s *worker.Session) error {
		_, err := fit(s, rows, o)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want one with %q", err, want)
	}
}

// Alike checks that fit trains a bit-identical model on 1 rank, on 2 ranks, on more ranks than the table has blocks
// of rows, and while ranks are killed and the job is resized. A second fit in the same session must return the same
// model without taking a training step.
func Alike[O any, M learn.Model](t testing.TB, fit Learner[O, M], rows *table.Table, o O) {
	t.Helper()
	want := Fit(t, fit, rows, o)
	var mu sync.Mutex
	var models []M
	twice := func(s *worker.Session) error {
		first, err := fit(s, rows, o)
		if err != nil {
			return err
		}
		steps := s.StepsDone()
		second, err := fit(s, rows, o)
		if err != nil {
			return err
		}
		if s.StepsDone() != steps {
			t.Errorf("a finished fit took %d more steps", s.StepsDone()-steps)
		}
		mu.Lock()
		defer mu.Unlock()
		models = append(models, first, second)
		return nil
	}
	check := func(how string, number uint64) {
		for _, m := range models {
			Same(t, m, want, how, number)
		}
		models = nil
	}
	for _, ranks := range []int{2, 5} {
		learntest.Run(t, ranks, twice)
		check("ranks", uint64(ranks))
	}
	seed := testseed.Draw(t)
	learntest.Disturbed(t, seed, twice)
	check("disturbed by seed", seed)
}

// Same checks that two models are bit-identical and have the same metrics. occasion is included in the failure
// message.
func Same(t testing.TB, got, want learn.Model, occasion ...any) {
	t.Helper()
	file := func(m learn.Model) []byte {
		graph, err := m.ONNX()
		if err != nil {
			t.Fatal(err)
		}
		data, err := graph.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	if !bytes.Equal(file(got), file(want)) || !maps.Equal(got.Metrics(), want.Metrics()) {
		t.Fatalf("%v: another model, with %v, want that with %v", occasion, got.Metrics(), want.Metrics())
	}
}

// A Predictor is a model that computes its own scores.
type Predictor interface {
	learn.Model
	Outputs() int
	Predict(b table.Block, scores []float32)
}

// Scores returns a model's scores for dense rows. It checks that sparse rows and the exported ONNX graph give the
// same scores.
func Scores(t testing.TB, model Predictor, m table.Memory) []float32 {
	t.Helper()
	n, sparse := len(m.Dense)/len(m.Columns), Sparse(m)
	scores, compressed := make([]float32, n*model.Outputs()), make([]float32, n*model.Outputs())
	model.Predict(table.Block{Rows: n, Dense: m.Dense}, scores)
	model.Predict(table.Block{Rows: n, Starts: sparse.Starts, Index: sparse.Index, Values: sparse.Values}, compressed)
	graph, err := model.ONNX()
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.Load(graph)
	if err != nil {
		t.Fatal(err)
	}
	out, err := e.Run([]serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{n, len(m.Columns)}, Data: kernels.Of(m.Dense).Bytes}})
	if err != nil {
		t.Fatal(err)
	}
	served := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
	bound := 1e-5 * float64(max(slices.Max(scores), -slices.Min(scores)))
	for i, want := range scores {
		if !(approx.Equal(served[i], want, bound) && approx.Equal(compressed[i], want, bound)) {
			t.Fatalf("score %d is %v from the engine and %v for a sparse row, want %v", i, served[i], compressed[i], want)
		}
	}
	return scores
}

// Near fails the test unless got is within bound of want.
func Near(t testing.TB, what string, got, want, bound float64) {
	t.Helper()
	if !approx.Equal(got, want, bound) {
		t.Fatalf("%s is %v, want %v ± %.2g", what, got, want, bound)
	}
}

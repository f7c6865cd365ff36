package trees

import (
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// shape describes a random table. Its columns are x0, x1 and so on: x1 has missing values that tell
// something, x2 has six categories and missing values, x3 few values, and all are often 0.
type shape struct {
	objective     string
	rows, columns int
	weighted      bool
}

func (s shape) make(seed uint64) table.Memory {
	random := rand.New(rand.NewPCG(seed, 7))
	m := table.Memory{Columns: make([]table.Column, s.columns)}
	for c := range m.Columns {
		m.Columns[c].Name = "x" + strconv.Itoa(c)
	}
	m.Columns[2].Categories = []string{"a", "b", "c", "d", "e", "f"}
	row := make([]float32, s.columns)
	for r := range s.rows {
		for c := range row {
			row[c] = float32(random.NormFloat64()) * float32(min(1, random.IntN(3)))
		}
		row[2], row[3] = float32(random.IntN(6)), float32(random.IntN(3))
		y := float64(row[0]+row[1]*row[3]/2+row[s.columns-1]) + []float64{1, -1, 0.5, -2, 2, 0}[int(row[2])] + random.NormFloat64()/3
		if random.IntN(5) == 0 {
			row[1], y = float32(math.NaN()), y+1.5
		}
		if random.IntN(20) == 0 {
			row[2] = float32(math.NaN())
		}
		switch s.objective {
		case Logistic:
			m.Classes, y = []string{"no", "yes"}, min(max(math.Ceil(y), 0), 1)
		case Softmax:
			m.Classes, y = []string{"low", "mid", "top"}, min(max(math.Ceil(y), 0), 2)
		case Poisson:
			y = math.Round(math.Exp(y / 2))
		case Rank:
			m.Group, y = append(m.Group, int32(r/23)), min(max(math.Round(y), 0), 4)
		}
		m.Dense, m.Target = append(m.Dense, row...), append(m.Target, float32(y))
		if s.weighted {
			m.Weight = append(m.Weight, 3*random.Float32())
		}
	}
	return m
}

func sparse(m table.Memory) table.Memory {
	dense := m.Dense
	m.Dense, m.Starts = nil, []int32{0}
	for i, v := range dense {
		if v != 0 {
			m.Index, m.Values = append(m.Index, int32(i%len(m.Columns))), append(m.Values, v)
		}
		if (i+1)%len(m.Columns) == 0 {
			m.Starts = append(m.Starts, int32(len(m.Index)))
		}
	}
	return m
}

func tableOf(t testing.TB, m table.Memory) *table.Table {
	t.Helper()
	tb, err := table.Of(m)
	if err != nil {
		t.Fatal(err)
	}
	return tb
}

// models collects what the ranks of a job return.
type models struct {
	mu  sync.Mutex
	all []*Model
}

func (m *models) of(tb *table.Table, o Options, b budget) func(*worker.Session) error {
	return func(s *worker.Session) error {
		model, err := fit(s, tb, o, b)
		if err == nil {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.all = append(m.all, model)
		}
		return err
	}
}

// alone fits on one rank.
func alone(t testing.TB, m table.Memory, o Options) *Model {
	t.Helper()
	var got models
	learntest.Run(t, 1, got.of(tableOf(t, m), o, usualBudget))
	return got.all[0]
}

func scoresOf(model *Model, m table.Memory) []float32 {
	scores := make([]float32, len(m.Target)*model.Outputs())
	model.Predict(table.Block{Rows: len(m.Target), Dense: m.Dense, Starts: m.Starts, Index: m.Index, Values: m.Values}, scores)
	return scores
}

package drifttest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/neighbours"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/drift"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/worker"
)

// population draws rows of normal numbers, with a class that depends weakly on the first. If it has
// categories, they are in the second column.
type population struct {
	width, rows int
	category    func(r *rand.Rand, row int) int
	validate    bool
	neighbours  bool
}

// moved trains on a sample, serves 1,000 further rows after change, and returns the columns that drifted.
func (p population) moved(t *testing.T, seed uint64, change func(row []float32)) (names []string) {
	r, known := rand.New(rand.NewPCG(seed, 0)), make(map[int]float32)
	m := table.Memory{Classes: []string{"no", "yes"}, Columns: make([]table.Column, p.width)}
	for c := range m.Columns {
		m.Columns[c].Name = fmt.Sprint("x", c)
	}
	draw := func(i int, training bool) []float32 {
		row := make([]float32, p.width)
		for c := range row {
			row[c] = float32(r.NormFloat64())
		}
		if p.category == nil {
			return row
		}
		k := p.category(r, i)
		if _, ok := known[k]; !ok && training {
			known[k], m.Columns[1].Categories = float32(len(known)), append(m.Columns[1].Categories, strconv.Itoa(k))
		}
		row[1] = float32(math.NaN())
		if slices.Contains(m.Columns[1].Categories, strconv.Itoa(k)) {
			row[1] = known[k]
		}
		return row
	}
	for i := range p.rows {
		row, class := draw(i, true), float32(0)
		if float64(row[0])+r.NormFloat64() > 0 {
			class = 1
		}
		m.Dense, m.Target = append(m.Dense, row...), append(m.Target, class)
	}
	dir := filepath.Join(t.TempDir(), "m")
	learntest.Run(t, 1, func(s *worker.Session) error { return p.save(s, dir, m) })

	models := new(repository.Repository)
	defer models.Close()
	drift.Watch(models, func(report drift.Report) {
		for _, c := range report.Moved() {
			names = append(names, c.Name)
		}
	})
	if err := (&loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 256, Waiting: 8, Say: func(string) {}}).Add(dir); err != nil {
		t.Fatal(err)
	}
	var traffic []float32
	for i := range 1000 {
		row := draw(i, false)
		change(row)
		traffic = append(traffic, row...)
	}
	in := serving.Tensor{Name: "input", Type: serving.FP32, Shape: []int{1000, p.width}, Data: kernels.Of(traffic).Bytes}
	if _, _, err := models.Run(t.Context(), "m", "", []serving.Tensor{in}); err != nil {
		t.Fatal(err)
	}
	return names
}

func (p population) save(s *worker.Session, dir string, m table.Memory) error {
	if p.neighbours {
		m.Target, m.Classes = nil, nil
	}
	all, err := table.Of(m)
	if err != nil {
		return err
	}
	if p.neighbours {
		index, err := neighbours.Fit(s, all, neighbours.Options{K: 2})
		if err != nil {
			return err
		}
		return neighbours.Save(s, dir, index)
	}
	train, held := all, (*table.Table)(nil)
	if p.validate {
		train, held = all.Split(0.2, 1)
	}
	model, err := trees.Fit(s, train, trees.Options{Trees: 15, Depth: 8, Rate: 0.8})
	if err != nil {
		return err
	}
	return learn.SaveValidated(s, dir, all, train, held, model)
}

func TestOnlyDriftRaisesAnAlarm(t *testing.T) {
	testsize.Long(t)
	for name, p := range map[string]population{
		"overfitted trees":  {width: 10, rows: 1000},
		"validated trees":   {width: 10, rows: 1000, validate: true},
		"few rows":          {width: 3, rows: 100, validate: true},
		"a wide table":      {width: 300, rows: 300},
		"neighbours":        {width: 4, rows: 300, neighbours: true},
		"rare categories":   {width: 3, rows: 400, category: func(r *rand.Rand, _ int) int { return r.IntN(1000) }},
		"few rows of each":  {width: 3, rows: 60, category: func(r *rand.Rand, _ int) int { return r.IntN(60) }},
		"periodic category": {width: 3, rows: 3000, category: func(_ *rand.Rand, row int) int { return row % 3 }},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(2) {
				if moved := p.moved(t, seed, func([]float32) {}); moved != nil {
					t.Errorf("seed %d: an alarm without drift, in %v", seed, moved)
				}
			}
			if moved := p.moved(t, 0, func(row []float32) { row[0] += 1.5 }); !slices.Contains(moved, "x0") {
				t.Errorf("x0 has moved by 1.5 deviations, and the alarm names %v", moved)
			}
		})
	}
}

func TestValidatedOutputsAreWatched(t *testing.T) {
	moved := population{width: 3, rows: 2000, validate: true}.moved(t, 0, func(row []float32) { row[0] += 3 })
	if !slices.Contains(moved, "probabilities.yes") {
		t.Errorf("the alarm names %v, want probabilities.yes too", moved)
	}
}

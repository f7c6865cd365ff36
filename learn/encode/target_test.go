package encode

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/table"
)

// pearson is the correlation of x and y.
func pearson(x, y []float32) float64 {
	var n, sx, sy, xx, xy, yy float64
	for i := range x {
		a, b := float64(x[i]), float64(y[i])
		n, sx, sy, xx, xy, yy = n+1, sx+a, sy+b, xx+a*a, xy+a*b, yy+b*b
	}
	return (n*xy - sx*sy) / math.Sqrt((n*xx-sx*sx)*(n*yy-sy*sy))
}

// untargeted is another table with the same rows.
func untargeted(m table.Memory) table.Memory {
	m.Target = nil
	return m
}

func TestSmoothedMeans(t *testing.T) {
	columns := []table.Column{{Name: "x", Categories: []string{"a", "b", "unseen"}}}
	train := table.Memory{Columns: columns, Dense: []float32{0, 0, 1, nan}, Target: []float32{100, 102, 110, 108}}
	asked := table.Memory{Columns: columns, Dense: []float32{0, 1, 2, nan}}
	o := Options{Categories: Target, Smoothing: 2}
	near(t, "numbers", encoded(t, train, asked, o).cells, []float32{103, 320.0 / 3, 106, 106}, 1e-5)

	train.Target, train.Classes = []float32{0, 1, 1, 1}, names(2)
	near(t, "two classes", encoded(t, train, asked, o).cells, []float32{2.5 / 4, 2.5 / 3, 2.5 / 3, 2.5 / 3}, 1e-7)

	train.Target, train.Classes, train.Weight = []float32{0, 1, 2, 2}, names(3), []float32{10, 30, 20, 20}
	r := encoded(t, train, asked, o)
	near(t, "three classes", r.cells[:6], []float32{15.0 / 80, 45.0 / 80, 20.0 / 80, 5.0 / 60, 15.0 / 60, 40.0 / 60}, 1e-7)
	if want := "x:c00000, x:c00001, x:c00002"; r.names() != want {
		t.Errorf("columns %s, want %s", r.names(), want)
	}
}

func TestRandomColumnGainsNothing(t *testing.T) {
	const rows = 6000
	random := rand.New(rand.NewPCG(1, 2))
	m := table.Memory{Columns: []table.Column{{Name: "id", Categories: names(rows / 3)}}, Classes: names(2)}
	for range rows {
		m.Dense, m.Target = append(m.Dense, float32(random.IntN(rows/3))), append(m.Target, float32(random.IntN(2)))
	}
	o := Options{Categories: Target, Scale: true}
	// Rows of one category see each other, which doubles the variance of a correlation by chance.
	if r, chance := pearson(encoded(t, m, m, o).cells, m.Target), math.Sqrt(2.0/rows); !approx.Equal(r, 0, 3*chance) {
		t.Errorf("out of fold the correlation with the target is %.3f, want 0 ± %.3f", r, 3*chance)
	}
	if r := pearson(encoded(t, m, untargeted(m), o).cells, m.Target); r < 0.5 {
		t.Errorf("by all rows the correlation is %.3f: want the leak that folds prevent, above 0.5", r)
	}
	for i, id := range m.Dense {
		m.Target[i] = float32(int(id) % 2)
	}
	if r := pearson(encoded(t, m, m, o).cells, m.Target); r < 0.8 {
		t.Errorf("a column that decides the target has the correlation %.3f, want above 0.8", r)
	}
}

func TestNoRowSeesItsOwnTarget(t *testing.T) {
	m, o := mixed(1500, 3), Options{Categories: Target}
	before := encoded(t, m, m, o)
	for _, row := range []int{0, 1, 1100} {
		changed := m
		changed.Target = slices.Clone(m.Target)
		changed.Target[row] = float32((int(m.Target[row]) + 1) % 3)
		after := encoded(t, changed, changed, o)
		near(t, "the changed row", after.cells[row*after.width:][:after.width], before.cells[row*after.width:][:after.width], 0)
		if slices.EqualFunc(after.cells, before.cells, func(a, b float32) bool { return a == b || a != a }) {
			t.Errorf("no row sees the target of row %d", row)
		}
	}
}

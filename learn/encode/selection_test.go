package encode

import (
	"fmt"
	"math"
	"testing"

	"github.com/gorun-ml/gorun/learn/table"
)

func TestSelectionFindsWhatMatters(t *testing.T) {
	for _, classes := range []int{0, 3} {
		m := mixed(2000, classes)
		for _, criterion := range []Criterion{Correlation, Information, Gain} {
			o, name := Options{Select: criterion, Best: 2}, fmt.Sprint(criterion, " with ", classes, " classes")
			r := encoded(t, m, m, o)
			if r.names() != "kind, signal" {
				t.Errorf("%s keeps %s by the scores %.3f, want kind and signal", name, r.names(), r.Scores())
			}
			if criterion != Gain {
				near(t, name+", sparse", encoded(t, sparse(m), sparse(m), o).Scores(), r.Scores(), 1e-9)
			}
		}
	}
}

func TestScores(t *testing.T) {
	// The first two columns tell the class, and the next two nothing.
	const rows = 400
	m := table.Memory{Columns: []table.Column{{}, {Categories: names(2)}, {}, {Categories: names(rows)}, {}}, Classes: names(2)}
	var blurred []float32
	for i := range rows {
		y := float32(i % 2)
		blurred = append(blurred, y+float32(i%7))
		m.Dense, m.Target = append(m.Dense, -6*y, y, 0.3, float32(i), blurred[i]), append(m.Target, y)
	}
	scores := func(c Criterion) []float64 { return encoded(t, m, m, Options{Select: c}).Scores() }
	near(t, "variance", scores(Variance)[:4], []float64{9, 0.5, 0, 1 - 1.0/rows}, 1e-12)
	near(t, "information", scores(Information)[:4], []float64{math.Ln2 - 0.5/rows, math.Ln2 - 0.5/rows, 0, 0}, 1e-12)
	r := pearson(blurred, m.Target)
	want := []float64{1, 1, 0, 0, math.Sqrt(1 - (1-r*r)*(rows-1)/(rows-2))}
	near(t, "correlation with classes", scores(Correlation), want, 1e-12)
	m.Classes = nil
	near(t, "correlation with numbers", scores(Correlation), want, 1e-12)
	if got := encoded(t, m, m, Options{Select: Variance}).names(); got != "0, 1, 3, 4" {
		t.Errorf("variance keeps %s, want all but the constant column 2", got)
	}
}

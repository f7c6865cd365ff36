package factors

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/learn/internal/matrixtest"
	"github.com/gorun-ml/gorun/learn/table"
)

// BenchmarkSparse is the truncated SVD of texts: 50,000 rows of up to 60 among 50,000 words, of which few are frequent.
func BenchmarkSparse(b *testing.B) {
	const rows, columns, words = 50_000, 50_000, 60
	random := rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(random, 1.01, 10, columns-1)
	m := table.Memory{Columns: make([]table.Column, columns), Starts: []int32{0}}
	for range rows {
		row := make([]int32, words)
		for i := range row {
			row[i] = int32(zipf.Uint64() * 7919 % columns)
		}
		slices.Sort(row)
		for _, j := range slices.Compact(row) {
			m.Index, m.Values = append(m.Index, j), append(m.Values, random.Float32())
		}
		m.Starts = append(m.Starts, int32(len(m.Index)))
	}
	t := matrixtest.Table(b, m)
	for b.Loop() {
		model := matrixtest.Fit(b, Fit, t, Options{Components: 50, Uncentred: true})
		b.ReportMetric(float64(model.Passes), "passes")
		b.ReportMetric(100*sum(model.Explained), "%explained")
	}
}

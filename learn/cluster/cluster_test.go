package cluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/matrixtest"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// plainStep assigns each row by all of its distances, and returns the clusters' means, their weights and the inertia.
func plainStep(m table.Memory, centres [][]float64) (means [][]float64, sizes []float64, inertia float64) {
	d := len(m.Columns)
	sizes, distances := make([]float64, len(centres)), make([]float64, len(centres))
	for range centres {
		means = append(means, make([]float64, d))
	}
	for i, w := range m.Weight {
		row := m.Dense[i*d:][:d]
		clear(distances)
		for c, centre := range centres {
			for j, v := range row {
				distances[c] += (float64(v) - centre[j]) * (float64(v) - centre[j])
			}
		}
		c := slices.Index(distances, slices.Min(distances))
		sizes[c], inertia = sizes[c]+float64(w), inertia+float64(w)*distances[c]
		for j, v := range row {
			means[c][j] += float64(w) * float64(v)
		}
	}
	for c, mean := range means {
		for j := range mean {
			mean[j] /= sizes[c]
		}
	}
	return means, sizes, inertia
}

func centresOf(m *Model) (centres [][]float64) {
	for c := range m.Outputs() {
		centres = append(centres, m.Centre(c))
	}
	return centres
}

// within calls f with the space of a table, on so many ranks.
func within(t *testing.T, ranks int, rows *table.Table, f func(s *space) error) {
	t.Helper()
	learntest.Run(t, ranks, func(s *worker.Session) error {
		r, err := matrix.Share(s, rows)
		if err != nil {
			return err
		}
		moments, err := matrix.Resume(s, "test", rows).Moments(r)
		if err != nil {
			return err
		}
		return f(newSpace(r, moments))
	})
}

func TestFitEndsAtMeansOfNearestRows(t *testing.T) {
	for _, mean := range []float32{0, 1e6} {
		m := matrixtest.Random(1, 1500, 9, 0.5, mean)
		matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
			model := matrixtest.Fit(t, Fit, rows, Options{K: 7, Tolerance: 1e-12})
			centres := centresOf(model)
			means, sizes, inertia := plainStep(m, centres)
			matrixtest.Near(t, "inertia", model.Inertia, inertia, 1e-6*inertia)
			if !model.Converged || !slices.Equal(model.Sizes, sizes) {
				t.Fatalf("metrics %v and sizes %v, want convergence and %v", model.Metrics(), model.Sizes, sizes)
			}
			for c := range means {
				for j, want := range means[c] {
					matrixtest.Near(t, fmt.Sprintf("column %d of centre %d", j, c), centres[c][j], want, 1e-5)
				}
			}
			scores := matrixtest.Scores(t, model, m)
			for i, w := range m.Weight {
				own := scores[i*7:][:7]
				sizes[slices.Index(own, slices.Max(own))] -= float64(w)
			}
			if slices.Max(sizes) != 0 {
				t.Errorf("by their scores, the clusters' sizes are off by %v", sizes)
			}
		})
	}
}

// Whole numbers make many ties, and a far row makes scores too coarse to decide.
func TestSkippingKeepsTheBits(t *testing.T) {
	m := matrixtest.Random(2, 2100, 4, 0.7, 0)
	for i := range m.Dense {
		m.Dense[i] = float32(math.Round(float64(m.Dense[i])))
	}
	m.Dense[1], m.Weight[0] = 1e6, 1
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		within(t, 1, rows, func(s *space) error {
			l, skipped := newLloyd(s, m.Dense[:9*4]), 0
			for iteration := range 15 {
				before := slices.Clone(l.centres.rows)
				for _, members := range l.members {
					for _, m := range members {
						if m.margin > 0 && float64(m.margin) > l.shrink[m.cluster] {
							skipped++
						}
					}
				}
				anew := newLloyd(s, before)
				for _, each := range []*lloyd{l, anew} {
					if _, _, err := each.iterate(); err != nil {
						return err
					}
				}
				if !slices.Equal(l.centres.rows, anew.centres.rows) {
					return fmt.Errorf("iteration %d: centres %v, and without margins %v", iteration, l.centres.rows, anew.centres.rows)
				}
				for i, got := range slices.Concat(l.members...) {
					var distances []float64
					for centre := range slices.Chunk(before, 4) {
						distances = append(distances, between(m.Dense[i*4:][:4], centre))
					}
					if distances[got.cluster] > slices.Min(distances)*(1+1e-12) {
						return fmt.Errorf("iteration %d: row %d is in cluster %d, with the distances %v", iteration, i, got.cluster, distances)
					}
				}
			}
			if skipped < 1000 {
				return fmt.Errorf("only %d rows were skipped", skipped)
			}
			return nil
		})
	})
}

func TestSmallDistantGroupsAreFound(t *testing.T) {
	const k, d = 12, 12
	random := rand.New(rand.NewPCG(1, 1))
	m := table.Memory{Columns: make([]table.Column, d)}
	var want []float64
	for c := range k {
		want = append(want, float64(3+c*c*c/2))
		for range int(want[c]) {
			row := make([]float32, d)
			row[c] = 1000
			row[random.IntN(d)] += random.Float32()
			m.Dense = append(m.Dense, row...)
		}
	}
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		for seed := range uint64(3) {
			if got := slices.Sorted(slices.Values(matrixtest.Fit(t, Fit, rows, Options{K: k, Seed: seed}).Sizes)); !slices.Equal(got, want) {
				t.Errorf("seed %d: sizes %v, want %v", seed, got, want)
			}
		}
	})
}

func TestWideSparseRowsStaySparse(t *testing.T) {
	const d = 500
	m := table.Memory{Columns: make([]table.Column, d), Starts: []int32{0}}
	for i := range int32(400) {
		m.Index, m.Values, m.Starts = append(m.Index, i%2, 2+i), append(m.Values, 10, 1), append(m.Starts, 2*i+2)
	}
	model := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{K: 2})
	matrixtest.Near(t, "inertia", model.Inertia, 2*199, 1e-3)
}

func TestEmptyClustersGetTheFurthestRows(t *testing.T) {
	m := matrixtest.Random(3, 2100, 2, 1, 0)
	m.Dense[2*5], m.Dense[2*2050+1], m.Dense[2*7] = 100, 200, 300
	m.Weight[5], m.Weight[2050], m.Weight[7] = 1, 1, 0
	want := slices.Concat(m.Dense[2*2050:][:2], m.Dense[2*5:][:2])
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		within(t, 3, rows, func(s *space) error {
			l := newLloyd(s, []float32{0, 0, -1e4, 0, 0, -1e4})
			_, _, err := l.iterate()
			if got := l.centres.rows[2:]; err == nil && !slices.Equal(got, want) {
				t.Errorf("the empty clusters are at %v, want %v", got, want)
			}
			return err
		})
	})
}

func TestFewerDistinctRowsThanClusters(t *testing.T) {
	for _, distinct := range []int{1, 3} {
		some := []float32{0, 0, 0, 0.1, 0, 7.3, 0.1, 1e-3, 7.3}[9-3*distinct:]
		for _, copies := range []int{1, 500} {
			m := table.Memory{Columns: make([]table.Column, 3), Dense: slices.Repeat(some, copies)}
			matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
				model := matrixtest.Fit(t, Fit, rows, Options{K: 5})
				if !slices.Equal(model.Sizes, slices.Repeat([]float64{float64(copies)}, distinct)) || !approx.Equal(model.Inertia, 0, 1e-12) || !model.Converged {
					t.Errorf("%d rows, %d times: sizes %v and metrics %v", distinct, copies, model.Sizes, model.Metrics())
				}
			})
		}
	}
}

func TestWeightsMayAddUpToMoreThanFloat32Holds(t *testing.T) {
	m := matrixtest.Random(1, 1500, 3, 1, 0)
	want := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{K: 3})
	const unit = 0x1p125
	for i := range m.Weight {
		m.Weight[i] *= unit
	}
	got := matrixtest.Fit(t, Fit, matrixtest.Table(t, m), Options{K: 3})
	matrixtest.Near(t, "inertia", got.Inertia/unit, want.Inertia, 1e-6)
}

func TestSameBitsOnAnyRanks(t *testing.T) {
	matrixtest.Both(t, matrixtest.Random(4, 3300, 7, 0.5, 100), func(t *testing.T, rows *table.Table) {
		matrixtest.Alike(t, Fit, rows, Options{K: 6, Iterations: 20, Seed: 1})
	})
}

func TestMoreIterationsGoOn(t *testing.T) {
	rows := matrixtest.Table(t, matrixtest.Random(5, 1000, 5, 1, 0))
	var short, resumed *Model
	learntest.Run(t, 1, func(s *worker.Session) (err error) {
		if short, err = Fit(s, rows, Options{Iterations: 1}); err == nil {
			resumed, err = Fit(s, rows, Options{})
		}
		return err
	})
	if short.Converged || short.Inertia <= resumed.Inertia {
		t.Errorf("metrics %v after 1 iteration, and %v after all", short.Metrics(), resumed.Metrics())
	}
	matrixtest.Same(t, resumed, matrixtest.Fit(t, Fit, rows, Options{}), "resumed")
}

func TestTheBestStartWins(t *testing.T) {
	rows := matrixtest.Table(t, matrixtest.Random(6, 300, 5, 1, 0))
	var inertias []float64
	for seed := range uint64(3) {
		inertias = append(inertias, matrixtest.Fit(t, Fit, rows, Options{Seed: 1 + seed}).Inertia)
	}
	if got := matrixtest.Fit(t, Fit, rows, Options{Seed: 1, Starts: 3}).Inertia; got != slices.Min(inertias) || got == slices.Max(inertias) {
		t.Errorf("inertia %v, want the least of the different %v", got, inertias)
	}
}

func TestRefusals(t *testing.T) {
	m := matrixtest.Random(1, 10, 2, 1, 0)
	matrixtest.Refused(t, Fit, m, Options{K: -1}, "k is -1")
	matrixtest.Refused(t, Fit, m, Options{Iterations: -1}, "iterations is -1")
	matrixtest.Refused(t, Fit, m, Options{Tolerance: math.NaN()}, "tolerance is NaN")
	m.Dense[1] = float32(math.NaN())
	matrixtest.Refused(t, Fit, m, Options{}, "encode.Fit")
}

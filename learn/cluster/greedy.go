package cluster

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/learn/table"
)

// Limits on the number of restarts, and of Lloyd iterations per restart, when the candidates that k-means|| sampled
// are clustered locally.
const (
	mostStarts      = 20
	localIterations = 30
)

// around returns a new space (a set of rows to cluster) that consists only of the rows of b, such as the candidate
// centers that k-means|| sampled from s. Every rank must pass the same b, so that each can cluster the result
// locally, without communication. The row weights of b must add up to the total weight of s times unit,
// which is a power of two.
func (s *space) around(b table.Block, unit float64) *space {
	rows := *s.Rows
	rows.Blocks = []table.Block{b}
	local := &space{Rows: &rows, local: true, weight: s.weight * unit, scale: slices.Clone(s.scale)}
	local.scale[s.Columns] /= unit
	// A sparse candidate may be far larger than the rows that it represents, so recompute the scales.
	sizes := make([]float64, s.Columns)
	for i := range b.Rows {
		index, values := matrix.Row(&b, s.Columns, i)
		for j, v := range values {
			if matrix.Sparse(&b) {
				j = int(index[j])
			}
			sizes[j] += float64(b.Weight[i]) * math.Abs(float64(v))
			local.squares += float64(b.Weight[i]) * float64(v) * float64(v)
		}
	}
	for j, size := range sizes {
		local.scale[j] = matrix.Fitting(size)
	}
	return local
}

// best runs k-means several times on the rows of s, and returns the centers with the lowest inertia. The rows are
// the candidates that k-means|| sampled, of which every rank has a copy. tableValues is the number of stored values
// in the full table. It limits the number of runs, so that together they cost about as much as a few iterations
// over that table. The ranks divide the runs among them, and a tie goes to the earliest run. best is collective.
func (s *space) best(k int, tableValues float64, random *rand.Rand) ([]float32, error) {
	b := &s.Blocks[0]
	values := float64(len(b.Dense) + len(b.Values))
	budget := max(tableValues, 1<<24/float64(k))
	runs := max(1, int(min(mostStarts, budget/(20*(values+8*float64(s.Columns))))))
	inertias, draws := make([]float64, runs), make([]float64, 1+(k-1)*trialsFor(k))
	var best []float32
	least := math.Inf(1)
	for run := range runs {
		for i := range draws { // also for the runs of other ranks, so that a run is the same on any rank
			draws[i] = random.Float64()
		}
		if run%s.Session.Size() != s.Session.Rank() {
			continue
		}
		centres, inertia, err := s.run(k, draws)
		if err != nil {
			return nil, err
		}
		if inertias[run] = inertia; best == nil || inertia < least {
			best, least = centres, inertia
		}
	}
	if err := s.Session.AllSum(kernels.Of(inertias)); err != nil {
		return nil, err
	}
	winner := slices.Index(inertias, slices.Min(inertias)) % s.Session.Size()
	if winner != s.Session.Rank() {
		best = nil
	}
	all, err := ranks.Gather(s.Session, kernels.Of(best).Bytes)
	if err != nil {
		return nil, err
	}
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: all[winner]}), nil
}

// run runs k-means once on the rows of s, without communication. draws is as for greedy.
func (s *space) run(k int, draws []float64) (centres []float32, inertia float64, err error) {
	first, err := s.greedy(k, draws)
	if err != nil {
		return nil, 0, err
	}
	l := newLloyd(s, first)
	for i, moved := 0, 1.0; i < localIterations && moved > 0 && err == nil; i++ {
		moved, inertia, err = l.iterate()
	}
	return l.centres.rows, inertia, err
}

// trialsFor returns the number of rows that greedy k-means++ tries for each of k centers, except for the first.
func trialsFor(k int) int { return 2 + int(math.Log(float64(k))) }

// greedy runs weighted greedy k-means++ (Arthur and Vassilvitskii 2007): for each center it tries several rows and
// picks the one that lowers the inertia most. It returns fewer than k centers if it runs out of rows. draws holds
// one random number in [0, 1) for each trial.
func (s *space) greedy(k int, draws []float64) (chosen []float32, err error) {
	b, d := &s.Blocks[0], s.Columns
	trials := trialsFor(k)
	var t matrix.Thread
	var c centres
	tried, chances := make([]float32, trials*d), make([]float64, b.Rows)
	distances, after := slices.Repeat([]float64{math.MaxFloat64}, b.Rows), make([]float64, trials*b.Rows)
	for len(chosen) < k*d && err == nil {
		sum, n := 0.0, trials
		for i, distance := range distances {
			if chosen == nil {
				distance, n = 1, 1
			}
			sum += float64(b.Weight[i]) * distance
			chances[i] = sum
		}
		if sum == 0 {
			break
		}
		for trial := range n {
			row, _ := slices.BinarySearch(chances, (1-draws[trial])*sum)
			index, values := matrix.Row(b, d, row)
			s.spread(tried[trial*d:], index, values)
		}
		draws = draws[n:]
		c.set(tried[:n*d], d)
		scores, inertias := c.scores(&t, b), make([]float64, n)
		for i, distance := range distances {
			square, terms := length(b, d, i)
			for trial := range n {
				nearer := min(distance, c.estimate(b, i, trial, square, terms, scores[i*n+trial]))
				after[trial*b.Rows+i] = nearer
				inertias[trial] += float64(b.Weight[i]) * nearer
			}
		}
		winner := slices.Index(inertias, slices.Min(inertias))
		copy(distances, after[winner*b.Rows:])
		chosen = append(chosen, tried[winner*d:][:d]...)
		err = s.Rows.Err()
	}
	return chosen, err
}

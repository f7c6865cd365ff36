package cluster

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// rounds is the number of sampling rounds of k-means||. More are run if there are still too few candidates.
const rounds = 5

// mostMeans limits the memory that k-means|| uses for a sparse table. Its candidate centers are normally replaced
// by the means of their nearest rows, and those means are dense. That step is skipped if candidates × columns
// exceeds mostMeans, or 16 times the number of values stored in the table.
const mostMeans = 1 << 25

// sampler holds the state of k-means||. Each round samples rows with a probability proportional to their squared
// distance from the nearest candidate so far.
type sampler struct {
	*space
	candidates []pick
	owners     [][]int32   // each row's nearest candidate
	distances  [][]float32 // each row's squared distance to that candidate; initially 1
	threads    []*matrix.Thread
}

// seed returns k initial centers, or all distinct rows if there are fewer than k. It is collective.
func (s *space) seed(k int, seed uint64) ([]float32, error) {
	w := &sampler{space: s, threads: s.Threads(0)}
	for _, b := range s.Blocks {
		w.owners, w.distances = append(w.owners, make([]int32, b.Rows)), append(w.distances, slices.Repeat([]float32{1}, b.Rows))
	}
	for round, potential := 0, s.weight; potential > 0 && (round < rounds || len(w.candidates) < k); round++ {
		fresh, err := w.draw(seed, round, float64(2*k+30)/potential)
		// Add about k candidates at a time, so that their distances need no more memory than the distances to the
		// centers.
		for part := range slices.Chunk(fresh, max(k, min(64, 1<<20/s.Columns))) {
			if err == nil {
				potential, err = w.admit(part)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	summary, err := w.summary()
	if err != nil {
		return nil, err
	}
	return summary.best(k, w.values(), rand.New(rand.NewPCG(seed, math.MaxUint64)))
}

// values estimates the number of stored values in the table, by extrapolating from the rows sampled so far.
func (w *sampler) values() float64 {
	values := 0
	for _, p := range w.candidates {
		values += len(p.Values)
	}
	return float64(values) / float64(len(w.candidates)) * float64(w.Table.Rows())
}

// draw runs one sampling round of k-means|| and returns the distinct rows that all ranks sampled. A row's
// probability is rate × weight × squared distance to its nearest candidate. It is collective.
func (w *sampler) draw(seed uint64, round int, rate float64) ([]pick, error) {
	var picks []pick
	err := w.Each(w.threads[:1], func(t *matrix.Thread, block int) {
		b := &w.Blocks[block]
		random := rand.New(rand.NewPCG(seed, uint64(round)<<48^uint64(b.First)))
		for i, distance := range w.distances[block] {
			if random.Float64() < rate*matrix.Weight(b, i)*float64(distance) {
				one := w.take(new(table.Block), b, []int32{int32(i)})
				one.First = b.First + i
				picks = append(picks, w.pick(t.Shifted(one, w.shift), 0, 0))
			}
		}
	})
	if err == nil {
		picks, err = w.gather(picks)
	}
	seen := make(map[string]bool)
	return slices.DeleteFunc(picks, func(p pick) bool {
		key := string(kernels.Of(p.Index).Bytes) + string(kernels.Of(p.Values).Bytes)
		again := seen[key]
		seen[key] = true
		return again
	}), err
}

// admit adds newly sampled rows to the candidate centers and updates each row's nearest candidate. It returns the
// weighted sum of all rows' squared distances to their nearest candidates. It is collective.
func (w *sampler) admit(fresh []pick) (float64, error) {
	d, before := w.Columns, len(w.candidates)
	rows := make([]float32, len(fresh)*d)
	for i, p := range fresh {
		w.spread(rows[i*d:], p.Index, p.Values)
	}
	var c centres
	c.set(rows, d)
	w.candidates = append(w.candidates, fresh...)
	totals, err := w.Pass(1).Run(func(t *matrix.Thread, block int) {
		b := t.Shifted(&w.Blocks[block], w.shift)
		scores, distances, sum := c.scores(t, b), w.distances[block], 0.0
		for i := range distances {
			own := scores[i*c.k:][:c.k]
			square, terms := length(b, d, i)
			nearest, _ := c.nearest(b, i, square, terms, own)
			if distance := float32(c.estimate(b, i, nearest, square, terms, own[nearest])); before == 0 || distance < distances[i] {
				distances[i], w.owners[block][i] = distance, int32(before+nearest)
			}
			sum += matrix.Weight(b, i) * float64(distances[i])
		}
		t.Sum.AddAt(0, sum)
	})
	if err != nil {
		return 0, err
	}
	return totals[0], nil
}

// summary returns the k-means|| candidates as a small weighted set of rows, of which every rank has a copy. A
// candidate's weight is the total weight of the table rows that are nearest to it. Each candidate is also replaced
// by the mean of those rows, which represents them better. That is skipped for a sparse table if the dense means
// would take too much memory.
func (w *sampler) summary() (*space, error) {
	d, sparse := w.Columns, w.Table.Sparse() && float64(len(w.candidates)*w.Columns) > min(mostMeans, 16*w.values())
	width := d + 1
	if sparse {
		width = 1
	}
	sums := w.Integers(len(w.candidates) * width)
	err := w.Each(sums.Threads, func(t *matrix.Thread, block int) {
		b := t.Shifted(&w.Blocks[block], w.shift)
		for i, owner := range w.owners[block] {
			if sparse {
				sums.Parts[t.Number][owner] += int64(matrix.Weight(b, i) * w.scale[d])
			} else {
				w.add(sums.Parts[t.Number], int(owner), b, i, 1)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	total, err := sums.Total(w.Rows)
	if err != nil {
		return nil, err
	}
	// Weights are stored as float32. An infinite one would make inertias NaN, so huge weights are scaled down.
	unit := 1.0
	if w.weight > math.MaxFloat32/2 {
		unit = 0x1p-64
	}
	var all table.Block
	empty(&all, sparse)
	mean := make([]float32, d)
	if !sparse {
		all.Dense = make([]float32, 0, len(w.candidates)*d)
	}
	for i, p := range w.candidates {
		if !sparse {
			w.spread(mean, p.Index, p.Values)
			w.mean(total, i, mean)
			p.Values = mean
		}
		extend(&all, p.Index, p.Values, float64(total[(i+1)*width-1])/w.scale[d]*unit)
	}
	return w.around(all, unit), nil
}

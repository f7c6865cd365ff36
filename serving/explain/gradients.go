package explain

import (
	"context"
	"math"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/worker/op"
)

// Integrated gradients averages the gradient along the straight path from the reference to the row, and multiplies
// it by their difference (Sundararajan, Taly and Yan, "Axiomatic Attribution for Deep Networks", 2017). The
// gradient is sampled at the midpoints of equal steps. Dividing each step by three reuses all earlier points:
//
//	|        x        |
//	|  o  |  x  |  o  |
const (
	firstSteps = 16
	maxSteps   = firstSteps * 3 * 3 * 3 * 3 * 3
	tolerance  = 0.01 // relative to the difference that the attributions should sum to
	rounding   = 1e-6 // relative to the value; float32 cannot resolve smaller differences
)

// integrate computes the attributions by integrated gradients. It triples the number of steps, up to maxSteps,
// until the attributions sum to Value − Base within the tolerance.
func (q *request) integrate() error {
	s, err := q.backward()
	if err != nil {
		return err
	}
	w, err := s.runner()
	if err != nil {
		return err
	}
	defer s.free.Put(w)
	for r := range s.rows {
		w.seed[r*s.width+q.place] = 1
	}
	defer clear(w.seed)

	from, way := flat(q.reference), flat(q.row)
	for i := range way {
		way[i] -= from[i]
	}
	x, total := q.found, make([]float64, len(way))
	x.Attributions = make([]float64, len(way))
	allowed := max(tolerance*math.Abs(x.Value-x.Base), rounding*math.Abs(x.Value))
	for x.Steps = firstSteps; ; x.Steps *= 3 {
		var points []float64
		for i := range x.Steps {
			if x.Steps == firstSteps || i%3 != 1 {
				points = append(points, (float64(i)+0.5)/float64(x.Steps))
			}
		}
		for ; len(points) > 0; points = points[s.rows:] {
			if err := context.Cause(q.ctx); err != nil {
				return err
			}
			if err := s.add(w, total, from, way, points[:s.rows]); err != nil {
				return err
			}
		}
		for i := range total {
			x.Attributions[i] = total[i]/float64(x.Steps)*way[i] + 0 // never −0
		}
		if gap := math.Abs(x.Value - x.Base - sum(x.Attributions)); gap <= allowed || math.IsNaN(gap) || x.Steps == maxSteps {
			return nil
		}
	}
}

// add runs one batch of integrated gradients. The path starts at the reference row (from) and runs along the vector
// to the explained row (way). For each fraction t in points, add computes the gradient at from+t·way and adds it to
// total.
func (s *gradientProgram) add(w *gradientRunner, total, from, way, points []float64) error {
	first := 0
	for _, in := range w.in {
		size := len(in) / s.rows
		for r, t := range points {
			for i := range size {
				in[r*size+i] = float32(from[first+i] + t*way[first+i])
			}
		}
		first += size
	}
	if err := w.step.Run(op.Draw{}, nil); err != nil {
		return err
	}
	for _, v := range s.gradients {
		all := w.step.Read(v)
		size := len(all) / s.rows
		for ; len(all) > 0; all = all[size:] {
			for i, g := range all[:size] {
				total[i] += float64(g)
			}
		}
		total = total[size:]
	}
	return nil
}

// flat returns all elements of a row, in input order.
func flat(row []serving.Tensor) (all []float64) {
	for _, t := range row {
		all = append(all, numbers(t)...)
	}
	return all
}

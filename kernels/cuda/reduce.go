package cuda

import (
	"fmt"
	"slices"
)

// A Reduction combines many values into one.
type Reduction int

// The reductions.
const (
	Sum Reduction = iota
	Max
	Mean
)

// Reduce reduces a tensor of the given shape with f, along each axis i whose bit is set in axes. dst has the
// remaining axes.
func Reduce(s *Stream, f Reduction, dst, x Pointer, shape []int, axes uint) error {
	kept, along, err := split(shape, axes)
	if err != nil {
		return fmt.Errorf("reduce %v: %w", slices.Clone(shape), err)
	}
	outputs, n := kept.count(), along.count()
	// Coalesce reads: adjacent threads read adjacent elements, which belong to one output or to several.
	across, threads := 1, blocks(1, n).threads
	if kept.n > 0 && kept.a[kept.n-1] == 1 {
		across, threads = 32, 256
		if n >= 256 {
			threads = 1024
		}
	}
	g := grid{(outputs + across - 1) / across, 1, 1, threads}
	g.y = s.device.shares(g.x, n, outputs)
	list := append(s.list[:0], size(int(f)), at(dst), at(x), size(outputs), size(n), size(across), at(s.scratch))
	if err := s.launch("reduce", g, along.arguments(kept.arguments(list))...); err != nil || g.y == 1 {
		return err
	}
	return s.launch("reduceParts", s.over(outputs), size(int(f)), at(dst), at(s.scratch), size(outputs), size(n), size(g.y))
}

// shares returns the number of thread blocks across which to split the reduction of each output. The arguments are
// the number of blocks without splitting, the elements per output, and the number of outputs. Each block writes one
// float64 per output to the stream's scratch buffer.
func (d *Device) shares(blocks, n, results int) int {
	return max(1, min(4*d.processors/max(blocks, 1), n/1024, scratchBytes/max(8*results, 1)))
}

// MaxGradient computes the gradient of a Max reduction, whose output is passed as top. The gradient is g where x
// equals the maximum, and 0 elsewhere.
func MaxGradient(s *Stream, dst, x, top, g Pointer, shape []int, axes uint) error {
	var w walk
	step, reduced := 1, 1
	steps := make([]Axis, len(shape))
	for i := len(shape) - 1; i >= 0; i-- {
		steps[i] = Axis{Size: shape[i], To: step}
		step *= shape[i]
		if axes>>i&1 == 0 {
			steps[i].From = reduced
			reduced *= shape[i]
		}
	}
	for _, a := range steps {
		if err := w.add(a.Size, a.To, a.From); err != nil {
			return fmt.Errorf("gradient of maxima of %v: %w", shape, err)
		}
	}
	n := w.count()
	return s.launch("maxGradient", s.over(n), w.arguments(append(s.list[:0], at(dst), at(x), at(top), at(g), size(n)))...)
}

// split separates a tensor's axes into those that a reduction keeps and those that it reduces, and returns the
// sizes and strides of each group. Axis i is reduced if bit i of axes is set.
func split(shape []int, axes uint) (kept, along walk, err error) {
	step := 1
	for _, n := range shape {
		step *= n
	}
	for i, n := range shape {
		step /= max(n, 1)
		w := &kept
		if axes>>i&1 == 1 {
			w = &along
		}
		if err := w.add(n, step, 0); err != nil {
			return kept, along, err
		}
	}
	return kept, along, nil
}

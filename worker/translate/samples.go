package translate

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// samples returns the translator of ONNX's GridSample operator, which interpolates images at arbitrary coordinates.
func samples() family { return family{"GridSample": gridSample} }

// sampling holds the attributes of a GridSample.
type sampling struct {
	corners bool
	padding string
	filter  resampling
}

func gridSample(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 2)
	if err != nil {
		return err
	}
	x, grid := in[0], in[1]
	axes := len(x.Shape) - 2
	if axes < 1 || len(grid.Shape) != len(x.Shape) || grid.Shape[axes+1] != axes || grid.Shape[0] != x.Shape[0] {
		return fmt.Errorf("a grid of shape %v does not match an input of shape %v", grid.Shape, x.Shape)
	}
	s := sampling{corners: integer(n, "align_corners", 0) != 0, padding: text(n, "padding_mode", "zeros"), filter: resampling{cubic: -0.75}}
	switch mode := text(n, "mode", "linear"); mode {
	case "linear", "bilinear":
		s.filter.mode = "linear"
	case "cubic", "bicubic":
		s.filter.mode = "cubic"
	case "nearest":
		s.filter.mode = "nearest"
	default:
		return fmt.Errorf("unknown mode %s", mode)
	}
	if !slices.Contains([]string{"zeros", "border", "reflection"}, s.padding) {
		return fmt.Errorf("unknown padding_mode %s", s.padding)
	}
	t := x.Type
	if x, err = g.cast(x, onnx.Float64); err != nil {
		return err
	}
	if grid, err = g.cast(grid, onnx.Float64); err != nil {
		return err
	}
	out := Value{Type: onnx.Float64, Held: Double, Shape: slices.Concat(x.Shape[:2], grid.Shape[1:axes+1])}
	shape := x.Shape
	run := func(c *op.Call) {
		s.read(shape, numbers[float64](c.In[0].Data), numbers[float64](c.In[1].Data), numbers[float64](c.Out.Data))
	}
	v, err := g.compute("sample", out, firstOnly([]op.Shape{x.Shape, grid.Shape}), run, x, grid)
	if err == nil {
		v, err = g.cast(v, t)
	}
	return g.result(n, v, err)
}

func (s sampling) read(shape op.Shape, x, grid, out []float64) {
	rows, channels, sizes := shape[0], shape[1], shape[2:]
	axes, plane := len(sizes), sizes.Size()
	places := len(grid) / axes / rows
	for i := range rows * places {
		covered := []tap{{0, 1}}
		for a, size := range sizes {
			var next []tap
			for _, t := range s.taps(grid[i*axes+axes-1-a], size) { // the last axis comes first in a grid
				for _, c := range covered {
					next = append(next, tap{c.from*size + t.from, c.part * t.part})
				}
			}
			covered = next
		}
		for k := range channels {
			from, sum := x[(i/places*channels+k)*plane:][:plane], 0.
			for _, c := range covered {
				sum += c.part * from[c.from]
			}
			out[(i/places*channels+k)*places+i%places] = sum
		}
	}
}

// taps returns the pixel indices and interpolation weights along an axis of the given size, for a grid coordinate
// that is normalized to the range -1 to 1.
func (s sampling) taps(at float64, size int) (taps []tap) {
	if s.corners {
		at = (at + 1) / 2 * float64(size-1)
	} else {
		at = ((at+1)*float64(size) - 1) / 2
	}
	at = max(-1e6, min(1e6, at))
	if at != at {
		at = -1
	}
	low, high := -0.5, float64(size)-0.5
	if s.corners {
		low, high = 0, float64(size-1)
	}
	if s.padding == "border" && s.filter.mode != "cubic" {
		at = max(0, min(float64(size-1), at))
	} else if s.padding == "reflection" && s.filter.mode != "cubic" {
		at = max(0, min(float64(size-1), reflected(at, low, high)))
	}
	add := func(k int, part float64) {
		if s.padding == "border" {
			k = min(max(k, 0), size-1)
		} else if s.padding == "reflection" {
			k = min(max(int(math.Round(reflected(float64(k), low, high))), 0), size-1)
		}
		if k >= 0 && k < size && part != 0 {
			taps = append(taps, tap{k, part})
		}
	}
	first := int(math.Floor(at))
	switch s.filter.mode {
	case "nearest":
		add(int(math.RoundToEven(at)), 1)
	case "linear":
		add(first, 1-(at-float64(first)))
		add(first+1, at-float64(first))
	default:
		for k := first - 1; k <= first+2; k++ {
			add(k, keys(math.Abs(float64(k)-at), s.filter.cubic))
		}
	}
	return taps
}

// reflected mirrors a coordinate at the bounds low and high until it lies between them, as reflection padding does.
func reflected(at, low, high float64) float64 {
	size := high - low
	if size <= 0 {
		return low
	}
	turn := math.Mod(math.Abs(at-low), 2*size)
	if turn > size {
		turn = 2*size - turn
	}
	return low + turn
}

package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// resizes returns the translators of ONNX's Resize and Upsample operators. They resample one axis at a time.
func resizes() family {
	return family{
		"Resize": func(g *graph, n *onnx.Node) error {
			first := 2 // index of the scales operand
			if g.model.Set("") < 11 {
				first = 1
			}
			return g.resize(n, first)
		},
		"Upsample": func(g *graph, n *onnx.Node) error { return g.resize(n, 1) },
	}
}

// A tap is an input index and its interpolation weight.
type tap struct {
	from int
	part float64
}

// resampling describes how one axis is resized.
type resampling struct {
	mode, coordinates, nearest string
	cubic                      float64
	fraction                   bool // use the unrounded output size for the corners, as before opset 19
	inside, antialias          bool // inside drops the taps outside the input; antialias widens the filter when downsampling
	size, count                int
	scale                      float64
	start, end                 float64 // the region of interest
}

func (g *graph) resize(n *onnx.Node, first int) error {
	x, err := g.in(n, 0)
	if err != nil {
		return err
	}
	r := resampling{
		mode: text(n, "mode", "nearest"), coordinates: text(n, "coordinate_transformation_mode", "half_pixel"),
		nearest: text(n, "nearest_mode", "round_prefer_floor"),
		cubic:   float64(float(n, "cubic_coeff_a", -0.75)), inside: integer(n, "exclude_outside", 0) != 0, antialias: integer(n, "antialias", 0) != 0,
	}
	r.fraction = g.model.Set("") < 19
	if n.Op == "Upsample" || g.model.Set("") < 11 {
		r.coordinates, r.nearest = "asymmetric", "floor"
	}
	axes, err := axesOf(integers(n, "axes"), len(x.Shape))
	if err != nil {
		return err
	}
	if len(axes) == 0 {
		axes = identity(len(x.Shape))
	}
	scales, sizes, err := g.scales(n, first, x.Shape, axes)
	if err != nil {
		return err
	}
	region := make([]float64, 2*len(axes))
	if r.coordinates == "tf_crop_and_resize" {
		if region, err = g.reals(n, 1); err != nil {
			return err
		}
		if len(region) != 2*len(axes) {
			return fmt.Errorf("a region of interest with %d values for %d axes", len(region), len(axes))
		}
	}
	t := x.Type
	if x, err = g.cast(x, onnx.Float32); err != nil {
		return err
	}
	for i, a := range axes {
		r := r
		r.size, r.count, r.scale, r.start, r.end = x.Shape[a], sizes[i], scales[i], region[i], region[len(axes)+i]
		if r.count > maxIndexList || r.antialias && r.scale*maxIndexList < 1 {
			return fmt.Errorf("cannot resize axis %d of %v to %d", a, x.Shape, r.count)
		}
		if r.count == r.size && r.scale == 1 && r.coordinates != "tf_crop_and_resize" {
			continue
		}
		taps, err := r.taps()
		if err != nil {
			return err
		}
		if x, err = g.resample(x, a, taps, float(n, "extrapolation_value", 0)); err != nil {
			return err
		}
	}
	if isInteger(t) && r.mode != "nearest" {
		if x, err = g.each(x, nil, curve{math.RoundToEven, level}, nil); err != nil {
			return err
		}
	}
	v, err := g.cast(x, t)
	return g.result(n, v, err)
}

// scales returns the scale factor and the output size for each resized axis of the Resize or Upsample node n. The
// node specifies one of the two. The argument first is the index of its scales operand.
func (g *graph) scales(n *onnx.Node, first int, x op.Shape, axes []int) (scales []float64, sizes []int, err error) {
	if has(n, first+1) {
		if sizes, err = g.list(n, first+1); err != nil {
			return nil, nil, err
		}
		sizes = slices.Clone(sizes)
	}
	if len(sizes) == 0 {
		if list, ok := n.Attribute("scales").([]float32); ok {
			for _, s := range list {
				scales = append(scales, float64(s))
			}
		} else if scales, err = g.reals(n, first); err != nil {
			return nil, nil, err
		}
		if len(scales) != len(axes) {
			return nil, nil, fmt.Errorf("%d scales for %d axes", len(scales), len(axes))
		}
		for i, a := range axes {
			if !(scales[i] > 0 && scales[i]*float64(x[a]) < Numbers) {
				return nil, nil, fmt.Errorf("invalid scale %v", scales[i])
			}
			sizes = append(sizes, max(int(math.Floor(scales[i]*float64(x[a]))), 1))
		}
		return scales, sizes, nil
	}
	if len(sizes) != len(axes) {
		return nil, nil, fmt.Errorf("%d sizes for %d axes", len(sizes), len(axes))
	}
	for i, a := range axes {
		if sizes[i] < 1 {
			return nil, nil, fmt.Errorf("invalid size %d", sizes[i])
		}
		scales = append(scales, float64(sizes[i])/float64(x[a]))
	}
	if policy := text(n, "keep_aspect_ratio_policy", "stretch"); policy != "stretch" {
		scale := slices.Min(scales)
		switch policy {
		case "not_larger":
		case "not_smaller":
			scale = slices.Max(scales)
		default:
			return nil, nil, fmt.Errorf("unknown keep_aspect_ratio_policy %s", policy)
		}
		for i, a := range axes {
			scales[i], sizes[i] = scale, int(math.RoundToEven(scale*float64(x[a])))
		}
	}
	return scales, sizes, nil
}

// at maps the output index i to an input coordinate.
func (r resampling) at(i float64) (float64, error) {
	size, count := float64(r.size), float64(r.count)
	if r.fraction {
		count = r.scale * size
	}
	switch r.coordinates {
	case "half_pixel":
		return (i+0.5)/r.scale - 0.5, nil
	case "half_pixel_symmetric":
		adjust := count / (r.scale * size)
		return size/2*(1-adjust) + (i+0.5)/r.scale - 0.5, nil
	case "pytorch_half_pixel":
		if r.count == 1 {
			return 0, nil
		}
		return (i+0.5)/r.scale - 0.5, nil
	case "align_corners":
		if r.count == 1 {
			return 0, nil
		}
		return i * (size - 1) / (count - 1), nil
	case "asymmetric":
		return i / r.scale, nil
	case "tf_half_pixel_for_nn":
		return (i + 0.5) / r.scale, nil
	case "tf_crop_and_resize":
		if r.count == 1 {
			return (r.start + r.end) * (size - 1) / 2, nil
		}
		return r.start*(size-1) + i*(r.end-r.start)*(size-1)/(count-1), nil
	}
	return 0, fmt.Errorf("unknown coordinate_transformation_mode %s", r.coordinates)
}

// taps returns, for each output index of the resized axis, the input indices and weights to interpolate from. An
// index that gets the extrapolation value has none.
func (r resampling) taps() ([][]tap, error) {
	all := make([][]tap, r.count)
	for i := range all {
		at, err := r.at(float64(i))
		if err != nil {
			return nil, err
		}
		if r.coordinates == "tf_crop_and_resize" && (at < 0 || at > float64(r.size-1)) {
			continue
		}
		if r.mode == "nearest" {
			k, err := r.round(at)
			if err != nil {
				return nil, err
			}
			all[i] = []tap{{min(max(k, 0), r.size-1), 1}}
			continue
		}
		if all[i], err = r.weighted(at); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (r resampling) round(at float64) (int, error) {
	switch r.nearest {
	case "round_prefer_floor":
		return int(math.Ceil(at - 0.5)), nil
	case "round_prefer_ceil":
		return int(math.Floor(at + 0.5)), nil
	case "floor":
		return int(math.Floor(at)), nil
	case "ceil":
		return int(math.Ceil(at)), nil
	}
	return 0, fmt.Errorf("unknown nearest_mode %s", r.nearest)
}

// weighted returns the input indices and weights of linear or cubic interpolation at the given input coordinate.
// The weights sum to 1.
func (r resampling) weighted(at float64) ([]tap, error) {
	var reach float64
	var of func(x float64) float64
	switch r.mode {
	case "linear":
		reach, of = 1, func(x float64) float64 { return max(1-math.Abs(x), 0) }
	case "cubic":
		reach, of = 2, func(x float64) float64 { return keys(math.Abs(x), r.cubic) }
	default:
		return nil, fmt.Errorf("unknown mode %s", r.mode)
	}
	wide := 1.
	if r.antialias && r.scale < 1 {
		wide = r.scale
	}
	var taps []tap
	sum := 0.
	for k := int(math.Floor(at-reach/wide)) + 1; k <= int(math.Ceil(at+reach/wide))-1; k++ {
		part := of((float64(k) - at) * wide)
		if part == 0 || r.inside && (k < 0 || k >= r.size) {
			continue
		}
		taps = append(taps, tap{min(max(k, 0), r.size-1), part})
		sum += part
	}
	if sum == 0 {
		return nil, errors.New("an output position has no input to interpolate from")
	}
	for i := range taps {
		taps[i].part /= sum
	}
	return taps, nil
}

// keys is the cubic convolution kernel of Keys (1981), with the parameter a.
func keys(x, a float64) float64 {
	switch {
	case x <= 1:
		return ((a+2)*x-(a+3))*x*x + 1
	case x < 2:
		return ((a*x-5*a)*x+8*a)*x - 4*a
	}
	return 0
}

// resample resizes axis a of x. Output index i is the weighted sum of the inputs listed in taps[i], or the
// extrapolation value (the last argument) if that list is empty.
func (g *graph) resample(x Value, a int, taps [][]tap, outside float32) (Value, error) {
	out := Value{Type: x.Type, Held: Float, Shape: slices.Clone(x.Shape)}
	out.Shape[a] = len(taps)
	size, inner := x.Shape[a], x.Shape[a+1:].Size()
	run := func(c *op.Call) {
		out := c.Out.Data
		for x := c.In[0].Data; len(x) > 0; x = x[size*inner:] {
			for _, list := range taps {
				row := out[:inner]
				out = out[inner:]
				if len(list) == 1 && list[0].part == 1 {
					copy(row, x[list[0].from*inner:])
					continue
				}
				clear(row)
				for _, t := range list {
					part := float32(t.part)
					for i, v := range x[t.from*inner:][:inner] {
						row[i] += part * v
					}
				}
				if len(list) == 0 {
					for i := range row {
						row[i] = outside
					}
				}
			}
		}
	}
	back := only(func(c *op.Call) {
		given := c.In[0].Data
		for to := c.Out.Data; len(to) > 0; to = to[size*inner:] {
			for _, list := range taps {
				for _, t := range list {
					for i, v := range given[:inner] {
						to[t.from*inner+i] += float32(t.part) * v
					}
				}
				given = given[inner:]
			}
		}
	})
	return g.derive("resample", out, [][]int{identity(len(x.Shape), a)}, run, back, x)
}

// reals returns operand i of n as float64 values. It must be known at translation time.
func (g *graph) reals(n *onnx.Node, i int) ([]float64, error) {
	v, err := g.known(n, i)
	if err != nil {
		return nil, err
	}
	if v, err = g.as(v, Double); err != nil {
		return nil, err
	}
	return numbers[float64](v.data), nil
}

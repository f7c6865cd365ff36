package explain

import (
	"bytes"
	"errors"
	"image"
	"image/color"
	"image/png"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// frame describes how the elements of a row are laid out as an image.
type frame struct {
	height, width, channels int
	last                    bool // channels-last layout
}

const (
	minSide     = 8   // minimum side, in pixels, for a row to count as an image
	patchesSide = 14  // patches along the longer side
	shownSide   = 224 // pixels to which a small heat map is enlarged
)

// frame infers an image layout from a row's shape. It accepts 1 or 3 channels first or last, no channel axis, or a
// flattened square.
func (e *Explainer) frame(shape []int) (f frame, ok bool) {
	in := e.model.Inputs
	if len(in) != 1 || e.texts != nil || e.about.Table != nil || !numeric.IsFloat(in[0].Type) && in[0].Type != serving.UINT8 {
		return f, false
	}
	switch {
	case len(shape) == 1 && shape[0] > 0:
		if side := int(math.Sqrt(float64(shape[0]))); side*side == shape[0] {
			f = frame{side, side, 1, false}
		}
	case len(shape) == 2:
		f = frame{shape[0], shape[1], 1, false}
	case len(shape) == 3 && (shape[0] == 1 || shape[0] == 3):
		f = frame{shape[1], shape[2], shape[0], false}
	case len(shape) == 3 && (shape[2] == 1 || shape[2] == 3):
		f = frame{shape[0], shape[1], shape[2], true}
	}
	return f, min(f.height, f.width) >= minSide
}

// ErrNoPicture is returned when a heat map is requested for a model that does not take images.
var ErrNoPicture = errors.New("the model does not take images, so there is no heat map: request the attributions instead")

// Pictures reports whether the model takes images, in which case heat maps are available.
func (e *Explainer) Pictures() bool {
	shape := slices.Clone(e.model.Inputs[0].Shape)
	for i, d := range shape {
		if d == serving.Open {
			shape[i] = minSide
		}
	}
	_, ok := e.frame(shape[min(1, len(shape)):])
	return ok
}

// pixel returns the row-major index of the pixel that contains the input element with the given index.
func (f frame) pixel(number int) int {
	if f.last {
		return number / f.channels
	}
	return number % (f.height * f.width)
}

// patches groups element indexes into square patches that span all channels, preserving their order.
func (f frame) patches(numbers []int) [][]int {
	side := (max(f.height, f.width) + patchesSide - 1) / patchesSide
	all := make([][]int, patchesSide*patchesSide)
	for _, i := range numbers {
		at := f.pixel(i)
		patch := at/f.width/side*patchesSide + at%f.width/side
		all[patch] = append(all[patch], i)
	}
	return slices.DeleteFunc(all, func(patch []int) bool { return patch == nil })
}

// HeatMap returns a grayscale PNG of the image, tinted red where pixels support the class and blue where they count
// against it. The explained row must not have been modified.
func (x *Explanation) HeatMap() ([]byte, error) {
	f := x.frame
	if f.channels == 0 {
		return nil, &serving.BadRequest{Err: ErrNoPicture}
	}
	light, heat := make([]float64, f.height*f.width), make([]float64, f.height*f.width)
	for i, v := range numbers(x.pixels) {
		light[f.pixel(i)] += v
		heat[f.pixel(i)] += x.Attributions[i]
	}
	darkest, lightest, hottest := slices.Min(light), slices.Max(light), max(slices.Max(heat), -slices.Min(heat))
	zoom := max(shownSide/max(f.height, f.width), 1)
	picture := image.NewRGBA(image.Rect(0, 0, f.width*zoom, f.height*zoom))
	for at := range light {
		c := shade(share(light[at]-darkest, lightest-darkest), share(heat[at], hottest))
		for i := range zoom * zoom {
			picture.SetRGBA(at%f.width*zoom+i%zoom, at/f.width*zoom+i/zoom, c)
		}
	}
	var out bytes.Buffer
	err := (&png.Encoder{CompressionLevel: png.BestSpeed}).Encode(&out, picture)
	return out.Bytes(), err
}

// share returns part / whole, or 0 if that is NaN or outside [-1, 1].
func share(part, whole float64) float64 {
	if s := part / whole; math.Abs(s) <= 1 {
		return s
	}
	return 0
}

// shade returns the color of a pixel with brightness light in [0, 1] and attribution heat in [-1, 1].
func shade(light, heat float64) color.RGBA {
	tint := [3]float64{255, 40, 20}
	if heat < 0 {
		tint = [3]float64{20, 110, 255}
	}
	mix := func(c float64) uint8 { return uint8(c*math.Abs(heat) + 170*light*(1-math.Abs(heat))) }
	return color.RGBA{mix(tint[0]), mix(tint[1]), mix(tint[2]), 255}
}

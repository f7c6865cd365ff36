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
)

// frame says where the numbers of a row lie in a picture.
type frame struct {
	height, width, channels int
	last                    bool // a pixel's channels lie side by side
}

const (
	leastSide   = 8   // pixels of what is taken for a picture
	patchesSide = 14  // patches along the longer side
	shownSide   = 224 // pixels to which a small heat map is enlarged
)

// frame takes a row for a picture by its shape: 1 or 3 channels first or last, none, or a flat square.
func (e *Explainer) frame(shape []int) (f frame, ok bool) {
	in := e.model.Inputs
	if len(in) != 1 || e.texts != nil || e.about.Table != nil || !fractional(in[0].Type) && in[0].Type != serving.UINT8 {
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
	return f, min(f.height, f.width) >= leastSide
}

// ErrNoPicture says that a heat map was asked of a model that takes something else.
var ErrNoPicture = errors.New("the model takes no pictures, so there is no heat map: ask for the attributions")

// Pictures reports whether the model takes pictures, of which there are heat maps.
func (e *Explainer) Pictures() bool {
	shape := slices.Clone(e.model.Inputs[0].Shape)
	for i, d := range shape {
		if d == serving.Open {
			shape[i] = leastSide
		}
	}
	_, ok := e.frame(shape[min(1, len(shape)):])
	return ok
}

// pixel is the one that a number belongs to, counted line after line.
func (f frame) pixel(number int) int {
	if f.last {
		return number / f.channels
	}
	return number % (f.height * f.width)
}

// patches sorts numbers into squares, in all channels. Their order stays.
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

// HeatMap is a PNG of the picture in grey, with red where it speaks for the class and blue where against.
// The row that was explained must still be as it was.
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

// share is part ÷ whole, or 0 where that is no number.
func share(part, whole float64) float64 {
	if s := part / whole; math.Abs(s) <= 1 {
		return s
	}
	return 0
}

// shade is the colour of a pixel with a light of 0 to 1 and a heat of −1 to 1.
func shade(light, heat float64) color.RGBA {
	tint := [3]float64{255, 40, 20}
	if heat < 0 {
		tint = [3]float64{20, 110, 255}
	}
	mix := func(c float64) uint8 { return uint8(c*math.Abs(heat) + 170*light*(1-math.Abs(heat))) }
	return color.RGBA{mix(tint[0]), mix(tint[1]), mix(tint[2]), 255}
}

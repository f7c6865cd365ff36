package images

import (
	"image"
	"image/color"
	"math"

	"github.com/gorun-ml/gorun/worker/data"
)

// cover resizes an image, keeping its aspect ratio, until it just covers shape. It stores the center crop in the
// destination slice, in CHW order.
func cover(to []float32, shape data.Image, picture image.Image) {
	box := picture.Bounds()
	scale := min(float64(box.Dx())/float64(shape.Width), float64(box.Dy())/float64(shape.Height)) // source pixels per output pixel
	across := filterTaps(shape.Width, box.Dx(), scale)
	down := filterTaps(shape.Height, box.Dy(), scale)
	line := make([]float32, shape.Channels*shape.Width)
	clear(to)
	// Each source line is resized horizontally, then added to every output line that it contributes to.
	for y := range box.Dy() {
		scaled := false
		for i, t := range down {
			w := t.of(y)
			if w == 0 {
				continue
			}
			if !scaled {
				resizeLine(line, shape, picture, box.Min.X, box.Min.Y+y, across)
				scaled = true
			}
			for c := range shape.Channels {
				out := to[(c*shape.Height+i)*shape.Width:][:shape.Width]
				for x, v := range line[c*shape.Width : (c+1)*shape.Width] {
					out[x] += w * v
				}
			}
		}
	}
}

// resizeLine resizes one line of an image horizontally, channel by channel.
func resizeLine(line []float32, shape data.Image, picture image.Image, left, y int, across []taps) {
	for x, t := range across {
		var red, green, blue float32
		for k, w := range t.weights {
			r, g, b := colors(picture, left+t.from+k, y)
			red, green, blue = red+w*r, green+w*g, blue+w*b
		}
		if shape.Channels == 1 {
			line[x] = 0.299*red + 0.587*green + 0.114*blue
			continue
		}
		line[x], line[shape.Width+x], line[2*shape.Width+x] = red, green, blue
	}
}

// colors returns a pixel's RGB values, from 0 to 255. Transparent pixels are blended onto black.
func colors(picture image.Image, x, y int) (red, green, blue float32) {
	switch p := picture.(type) {
	case *image.Gray:
		v := float32(p.GrayAt(x, y).Y)
		return v, v, v
	case *image.NRGBA:
		c := p.NRGBAAt(x, y)
		a := float32(c.A) / 255
		return a * float32(c.R), a * float32(c.G), a * float32(c.B)
	case *image.RGBA:
		c := p.RGBAAt(x, y)
		return float32(c.R), float32(c.G), float32(c.B)
	case *image.YCbCr:
		c := p.YCbCrAt(x, y)
		r, g, b := color.YCbCrToRGB(c.Y, c.Cb, c.Cr)
		return float32(r), float32(g), float32(b)
	}
	r, g, b, _ := picture.At(x, y).RGBA()
	return float32(r) / 257, float32(g) / 257, float32(b) / 257
}

// taps holds the source pixels, and their weights, that are averaged into one output pixel.
type taps struct {
	from    int
	weights []float32
}

func (t taps) of(pixel int) float32 {
	if k := pixel - t.from; k >= 0 && k < len(t.weights) {
		return t.weights[k]
	}
	return 0
}

// filterTaps returns the source pixels and weights for each of n output pixels along one axis. size is the source
// length, which is center-cropped, and scale is the number of source pixels per output pixel. The filter is a
// triangle around the pixel's center. Its width is two output pixels or two source pixels, whichever is larger, so
// downscaling skips no source pixel.
func filterTaps(n, size int, scale float64) []taps {
	wide := max(scale, 1)
	cut := (float64(size) - scale*float64(n)) / 2
	all := make([]taps, n)
	for i := range all {
		centre := cut + scale*(float64(i)+0.5)
		from := max(0, int(math.Floor(centre-wide+0.5)))
		to := min(size, int(math.Floor(centre+wide+0.5)))
		t := taps{from: from}
		sum := 0.0
		for k := from; k < to; k++ {
			w := max(0, 1-math.Abs(float64(k)+0.5-centre)/wide)
			sum += w
			t.weights = append(t.weights, float32(w))
		}
		for k := range t.weights {
			t.weights[k] /= float32(sum)
		}
		all[i] = t
	}
	return all
}

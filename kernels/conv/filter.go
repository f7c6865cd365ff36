package conv

import "github.com/gorun-ml/gorun/internal/sys/parallel"

// gradientFilter computes the filter gradient df from the input x and the output gradient g, a few images at a
// time. For those images, it pads x, and transposes g so that a SIMD vector holds consecutive output channels. It
// then computes:
//
//	df[in channel, filter position][out channel] += x[in channel][pixel + filter position] · g[pixel][out channel]
//
// The sum runs over the output pixels. g and the sums are stored in strips, each of which covers a few vectors of
// output channels. A strip fits the L1 cache and is read sequentially.
func (s Shape) gradientFilter(l *level, w *Workspace, x, g, df []float32) {
	s.fit(x, df, g)
	f := filterPass{Shape: s, l: l, w: w, x: x, g: g, df: df, in: s.In / s.Groups, out: s.Out / s.Groups, pixels: s.OutH() * s.OutW()}
	f.places = f.in * s.KH * s.KW
	f.wide = (f.out + l.lanes - 1) / l.lanes * l.lanes
	f.high, f.across = s.H+2*s.Padding[0], s.W+2*s.Padding[1]
	f.chunk = min(s.Batch, (pixelsAtOnce+f.pixels-1)/f.pixels)
	parallel.For(s.Groups, outerWork(s.Groups, parallel.Products(s.Groups*s.Batch*f.pixels*f.places*f.wide)), f, filterPass.groups)
}

// groups computes the gradient of the channel groups [lo, hi). Threads never divide the images, because that would
// change the order of the sums.
func (f filterPass) groups(t *parallel.Thread, lo, hi int) {
	f.w = parallel.Scratch(t, f.w)
	f.sums = grow(&f.w.result, f.places*f.wide)
	f.turned = grow(&f.w.filter, f.chunk*f.pixels*f.wide)
	f.locatePixels()
	strips := f.strips()
	for f.group = lo; f.group < hi; f.group++ {
		for f.first = 0; f.first < f.Batch; f.first += f.chunk {
			f.images = min(f.chunk, f.Batch-f.first)
			f.fill()
			pixels := f.images * f.pixels
			parallel.For(strips*f.images, transposing(pixels*f.wide), f, filterPass.transposeGradient)
			parallel.For(strips*f.tiles(), parallel.Products(pixels*f.places*f.wide), f, filterPass.multiply)
		}
		parallel.For(strips, transposing(len(f.sums)), f, filterPass.store)
	}
}

// pixelsAtOnce is the number of output pixels over which the filter gradient kernel accumulates in registers before
// it writes its sums to memory.
const pixelsAtOnce = 256

// filterPass holds the state of a filter gradient computation.
type filterPass struct {
	Shape
	l            *level
	w            *Workspace
	x, g, df     []float32
	in, out      int // channels in a group
	places       int // input channels times filter positions
	pixels       int // output pixels per image
	wide         int // out, rounded up to whole vectors
	high, across int // height and width of the padded x
	chunk        int // images at a time
	group        int
	first        int // index of this chunk's first image
	images       int // images in this chunk
	source       []float32
	turned       []float32
	sums         []float32
}

// strip returns the number of output channels in a full strip. The transposed output gradient and the partial sums
// are stored as such strips of channels, each contiguous in memory.
func (f *filterPass) strip() int { return f.l.lanes * f.l.filter.vectors }

// widthOf returns the number of output channels in the strip (see filterPass.strip) that starts at channel o,
// rounded up to whole SIMD vectors.
func (f *filterPass) widthOf(o int) int { return min(f.strip(), f.wide-o) }

// strips returns the number of strips of output channels.
func (f *filterPass) strips() int { return (f.out + f.strip() - 1) / f.strip() }

// tiles returns the number of kernel tiles (blocks of a few filter elements) that cover the filter gradient of one
// strip of output channels (see filterPass.strip).
func (f *filterPass) tiles() int { return (f.places + f.l.filter.rows - 1) / f.l.filter.rows }

// locatePixels fills the offset table f.w.places. For each output pixel of the f.chunk images that are processed at
// a time, it stores the byte offset of that pixel's window in the padded input.
func (f *filterPass) locatePixels() {
	places, height, width := grow(&f.w.places, f.chunk*f.pixels), f.OutH(), f.OutW()
	for n := range f.chunk {
		for i := range height {
			for j := range width {
				places[(n*height+i)*width+j] = int32(4 * ((n*f.in*f.high+i*f.Stride[0])*f.across + j*f.Stride[1]))
			}
		}
	}
}

// fill sets f.source to the current channel group and images of the input, with zero padding.
func (f *filterPass) fill() {
	if f.Padding == [2]int{} && (f.Groups == 1 || f.chunk == 1) {
		f.source = f.x[(f.first*f.Groups+f.group)*f.in*f.H*f.W:]
		return
	}
	f.source = grow(&f.w.source, f.images*f.in*f.high*f.across)
	parallel.For(f.images*f.in, transposing(len(f.source)), *f, filterPass.padChannels)
}

// padChannels copies input channels of the current images into f.source, with zero padding. [lo, hi) is a range of
// (image, channel) pairs, numbered image by image.
func (f filterPass) padChannels(_ *parallel.Thread, lo, hi int) {
	size, padded := f.H*f.W, f.high*f.across
	for i := lo; i < hi; i++ {
		channel := ((f.first+i/f.in)*f.Groups+f.group)*f.in + i%f.in
		f.pad(f.source[i*padded:][:padded], f.x[channel*size:][:size])
	}
}

// pad copies one channel of one input image into a buffer and surrounds it with the convolution's zero padding.
func (f *filterPass) pad(to, from []float32) {
	clear(to[:f.Padding[0]*f.across])
	for i := range f.H {
		row := to[(f.Padding[0]+i)*f.across:][:f.across]
		clear(row[:f.Padding[1]])
		copy(row[f.Padding[1]:], from[i*f.W:][:f.W])
		clear(row[f.Padding[1]+f.W:])
	}
	clear(to[(f.Padding[0]+f.H)*f.across:])
}

// transposeGradient copies the output gradient of the current images and channel group into f.turned, transposed so
// that output channels are contiguous. It copies the parts [lo, hi), each of which is one strip of one image.
func (f filterPass) transposeGradient(_ *parallel.Thread, lo, hi int) {
	for i := lo; i < hi; i++ {
		o, n := i/f.images*f.strip(), i%f.images
		width := f.widthOf(o)
		from := f.g[(((f.first+n)*f.Groups+f.group)*f.out+o)*f.pixels:]
		f.l.transpose(f.turned[(o*f.images+n*width)*f.pixels:], width, from, f.pixels, min(width, f.out-o), f.pixels)
	}
}

// multiply multiplies the current images by their output gradient and adds the products to f.sums, which
// accumulates the filter gradient. The batch's first images overwrite the sums instead. [lo, hi) is a range of
// kernel tiles, numbered consecutively across all strips of output channels (see filterPass.strip).
func (f filterPass) multiply(_ *parallel.Thread, lo, hi int) {
	all, tiles := f.images*f.pixels, f.tiles()
	var t filterTile
	for p := 0; p < all; p += pixelsAtOnce {
		t.table, t.depth = &f.w.places[p], min(pixelsAtOnce, all-p)
		t.fresh = flagOf(f.first == 0 && p == 0)
		for i := lo; i < hi; i++ {
			o, k := i/tiles*f.strip(), i%tiles*f.l.filter.rows
			width := f.widthOf(o)
			t.rows, t.vectors = min(f.l.filter.rows, f.places-k), width/f.l.lanes
			t.gStep, t.cStep = 4*width, 4*width
			for r := range t.rows {
				t.x[r] = &f.source[f.place(k+r)]
			}
			t.g, t.c = &f.turned[o*all+p*width], &f.sums[o*f.places+k*width]
			f.l.gradient(&t)
		}
	}
}

// store transposes the accumulated sums in f.sums into the filter gradient f.df. [lo, hi) is a range of strips of
// output channels (see filterPass.strip).
func (f filterPass) store(_ *parallel.Thread, lo, hi int) {
	for o := lo * f.strip(); o < hi*f.strip(); o += f.strip() {
		width := f.widthOf(o)
		f.l.transpose(f.df[(f.group*f.out+o)*f.places:], f.places, f.sums[o*f.places:], width, f.places, min(width, f.out-o))
	}
}

// place returns the offset in the padded input of the value that filter element k multiplies for the first output
// pixel. k enumerates the input channels and filter positions.
func (f *filterPass) place(k int) int {
	square := f.KH * f.KW
	c, at := k/square, k%square
	return (c*f.high+at/f.KW*f.Dilation[0])*f.across + at%f.KW*f.Dilation[1]
}

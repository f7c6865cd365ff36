package conv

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
	f := filterPass{Shape: s, l: l, w: w, in: s.In / s.Groups, out: s.Out / s.Groups, pixels: s.OutH() * s.OutW()}
	f.places = f.in * s.KH * s.KW
	f.wide = (f.out + l.lanes - 1) / l.lanes * l.lanes
	f.high, f.across = s.H+2*s.Padding[0], s.W+2*s.Padding[1]
	f.chunk = min(s.Batch, (pixelsAtOnce+f.pixels-1)/f.pixels)
	for group := range s.Groups {
		f.sums = grow(&w.result, f.places*f.wide)
		for first := 0; first < s.Batch; first += f.chunk {
			f.images = min(f.chunk, s.Batch-first)
			f.fill(x, first, group)
			f.transposeGradient(g, first, group)
			f.multiply(first == 0)
		}
		for o := 0; o < f.out; o += f.strip() {
			width := f.widthOf(o)
			to := df[(group*f.out+o)*f.places:]
			l.transpose(to, f.places, f.sums[o*f.places:], width, f.places, min(width, f.out-o))
		}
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
	in, out      int // channels in a group
	places       int // input channels times filter positions
	pixels       int // output pixels per image
	wide         int // out, rounded up to whole vectors
	high, across int // height and width of the padded x
	chunk        int // images at a time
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

// fill copies one channel group of the current images, starting at image first, from the input x into a zero-padded
// buffer. It also records the input offset of each output pixel.
func (f *filterPass) fill(x []float32, first, group int) {
	places := grow(&f.w.places, f.chunk*f.pixels)
	at := 0
	for n := range f.images {
		for i := range f.OutH() {
			for j := range f.OutW() {
				places[at] = int32(4 * ((n*f.in*f.high+i*f.Stride[0])*f.across + j*f.Stride[1]))
				at++
			}
		}
	}
	size := f.H * f.W
	if f.Padding == [2]int{} && (f.Groups == 1 || f.chunk == 1) {
		f.source = x[(first*f.Groups+group)*f.in*size:]
		return
	}
	f.source = grow(&f.w.source, f.chunk*f.in*f.high*f.across)
	for n := range f.images {
		for c := range f.in {
			from := x[(((first+n)*f.Groups+group)*f.in+c)*size:][:size]
			f.pad(f.source[(n*f.in+c)*f.high*f.across:][:f.high*f.across], from)
		}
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

// transposeGradient copies the output gradient g of the current images and channel group into f.turned, transposed
// so that output channels are contiguous.
func (f *filterPass) transposeGradient(g []float32, first, group int) {
	f.turned = grow(&f.w.filter, f.chunk*f.pixels*f.wide)
	for n := range f.images {
		from := g[((first+n)*f.Groups+group)*f.out*f.pixels:]
		for o := 0; o < f.out; o += f.strip() {
			width := f.widthOf(o)
			to := f.turned[o*f.images*f.pixels+n*f.pixels*width:]
			f.l.transpose(to, width, from[o*f.pixels:], f.pixels, min(width, f.out-o), f.pixels)
		}
	}
}

// multiply adds the current images' contribution to the filter gradient in f.sums. If fresh is set, it overwrites
// f.sums instead.
func (f *filterPass) multiply(fresh bool) {
	all := f.images * f.pixels
	var t filterTile
	for p := 0; p < all; p += pixelsAtOnce {
		t.table, t.depth = &f.w.places[p], min(pixelsAtOnce, all-p)
		t.fresh = flagOf(fresh && p == 0)
		for o := 0; o < f.out; o += f.strip() {
			width := f.widthOf(o)
			t.vectors = width / f.l.lanes
			t.gStep, t.cStep = 4*width, 4*width
			t.g = &f.turned[o*all+p*width]
			for k := 0; k < f.places; k += f.l.filter.rows {
				t.rows = min(f.l.filter.rows, f.places-k)
				for r := range t.rows {
					t.x[r] = &f.source[f.place(k+r)]
				}
				t.c = &f.sums[o*f.places+k*width]
				f.l.gradient(&t)
			}
		}
	}
}

// place returns the offset in the padded input of the value that filter element k multiplies for the first output
// pixel. k enumerates the input channels and filter positions.
func (f *filterPass) place(k int) int {
	square := f.KH * f.KW
	c, at := k/square, k%square
	return (c*f.high+at/f.KW*f.Dilation[0])*f.across + at%f.KW*f.Dilation[1]
}

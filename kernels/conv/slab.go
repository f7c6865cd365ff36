package conv

import "unsafe"

// tableLength is the approximate number of offset table entries (source channels × filter positions) that the
// convolution kernel processes in one call. It is small enough for their source pixels and weights to stay in the
// L1 cache while all output channels are processed.
const tableLength = 288

// compute computes the part of the convolution's result that s covers. It makes a padded copy of the given number
// of source rows, multiplies it by the filter, and stores the results.
func (s *slab) compute(height int) {
	if s.lanes > 1 {
		s.fillImages(height)
	} else {
		s.fillPixels(height)
	}
	for i := range s.w.phases {
		s.multiply(&s.w.phases[i])
	}
	switch {
	case s.direct:
	case s.lanes > 1:
		s.drainImages()
	default:
		s.drainPixels()
	}
}

// sourceChannel returns the convolution's source from the start of channel c, in the first image and the channel
// group that s covers.
func (s *slab) sourceChannel(c int) []float32 {
	size := s.from.h * s.from.w
	return s.x[((s.first*s.groups+s.group)*s.depth+c)*size:]
}

// resultChannel returns the convolution's result from the start of channel r, in the first image and the channel
// group that s covers.
func (s *slab) resultChannel(r int) []float32 {
	size := s.to.h * s.to.w
	return s.out[((s.first*s.groups+s.group)*s.rows+r)*size:]
}

// sourceRow returns the source image row at which the slab's padded copy starts. It is negative if the copy starts
// in the padding.
func (s *slab) sourceRow() int { return s.y0/s.toStep[0]*s.fromStep[0] + s.dy }

// fillPixels copies the rows of one source image that s needs into the workspace, with zero padding. It reorders
// each row so that pixels one stride apart become adjacent.
func (s *slab) fillPixels(height int) {
	step := s.fromStep[1]
	top := s.sourceRow()
	for c := range s.depth {
		channel := s.sourceChannel(c)
		for i := range height {
			row := s.source[(c*s.height+i)*s.rowStep:][:s.rowStep]
			y := top + i
			if i%s.fromStep[0] > s.reach.h {
				continue // no filter position reads this row
			}
			if y < 0 || y >= s.from.h {
				clear(row)
				continue
			}
			from := channel[y*s.from.w:][:s.from.w]
			if step == 1 {
				left := min(max(0, -s.dx), len(row))
				clear(row[:left])
				n := 0
				if skip := left + s.dx; skip >= 0 && skip < len(from) {
					n = copy(row[left:], from[skip:])
				}
				clear(row[left+n:])
				continue
			}
			for rest := range min(step, s.reach.w+1) {
				pick(row[rest*s.columns:][:s.columns], from, s.dx+rest, step)
			}
		}
	}
}

// pick sets to[j] to from[x+j·step], or to 0 if that is outside of from.
func pick(to, from []float32, x, step int) {
	for j := range to {
		if uint(x) < uint(len(from)) {
			to[j] = from[x]
		} else {
			to[j] = 0
		}
		x += step
	}
}

// fillImages copies the rows of several source images that s needs into the workspace, with zero padding. It
// interleaves the images pixel by pixel, so that each SIMD lane holds one image.
func (s *slab) fillImages(height int) {
	images := min(s.lanes, s.images-s.first)
	apart := s.groups * s.depth * s.from.h * s.from.w
	top := s.sourceRow()
	left := min(max(0, -s.dx), s.width)
	skip := left + s.dx
	n := max(0, min(s.width-left, s.from.w-skip))
	for c := range s.depth {
		channel := s.sourceChannel(c)
		for i := 0; i < height; i++ {
			row := s.source[(c*s.height+i)*s.rowStep:]
			y := top + i
			if y < 0 || y >= s.from.h {
				clear(row[:s.rowStep])
				continue
			}
			if n == s.width && n == s.from.w {
				// The rows are contiguous in both the source and the copy.
				run := min(height-i, s.from.h-y)
				s.l.transpose(row, s.lanes, channel[y*s.from.w:], apart, images, run*n)
				i += run - 1
				continue
			}
			clear(row[:left*s.lanes])
			if n > 0 {
				s.l.transpose(row[left*s.lanes:], s.lanes, channel[y*s.from.w+skip:], apart, images, n)
			}
			clear(row[(left+n)*s.lanes : s.rowStep])
		}
	}
}

// drainImages copies the slab's results, in which several images are interleaved, to the separate output images.
func (s *slab) drainImages() {
	images := min(s.lanes, s.images-s.first)
	apart := s.groups * s.rows * s.to.h * s.to.w
	for r := range s.rows {
		from := s.result[r*s.cStep/4:]
		s.l.transpose(s.resultChannel(r)[s.y0*s.to.w:], apart, from, s.lanes, (s.y1-s.y0)*s.to.w, images)
	}
}

// drainPixels copies the slab's results for one image to the output. In the result buffer, pixels one stride apart
// are adjacent, so it restores their order.
func (s *slab) drainPixels() {
	step, width := s.toStep[1], s.resultRow()
	columns := width / step
	for r := range s.rows {
		channel := s.resultChannel(r)
		for y := s.y0; y < s.y1; y++ {
			from := s.result[r*s.cStep/4+(y-s.y0)*width:]
			to := channel[y*s.to.w:][:s.to.w]
			for rest := range step {
				phase := from[rest*columns:][:columns]
				for j, x := 0, rest; x < len(to); j, x = j+1, x+step {
					to[x] = phase[j]
				}
			}
		}
	}
}

// multiply computes the result pixels of s that belong to phase ph (the pixels that use the same filter positions).
// Its outer loop is over ranges of source channels, its middle loop over tiles of pixels, and its inner loop over
// result channels.
func (s *slab) multiply(ph *phase) {
	down := (s.y1 - s.y0 - ph.y + s.toStep[0] - 1) / s.toStep[0]
	across := (s.to.w - ph.x + s.toStep[1] - 1) / s.toStep[1]
	if down <= 0 || across <= 0 {
		return
	}
	taps := ph.taps[1] - ph.taps[0]
	if taps == 0 {
		s.zero(ph, down, across)
		return
	}
	table := s.w.table[ph.table[0]:ph.table[1]]
	length := max(1, tableLength/taps) * taps
	t := tile{cStep: s.cStep}
	for from := 0; from < len(table); from += length {
		t.table, t.depth = &table[from], min(length, len(table)-from)
		t.accumulate = flagOf(from > 0)
		last := from+t.depth == len(table)
		t.relu = flagOf(last && s.relu)
		s.tiles(&t, ph, down, across, last && s.bias != nil)
	}
}

// tiles runs the convolution kernel over the result pixels of ph, a few SIMD vectors of pixels at a time. These
// pixels form a grid, whose height and width are the arguments down and across.
func (s *slab) tiles(t *tile, ph *phase, down, across int, biased bool) {
	var c [maxVectors]*float32
	source, result := s.source, s.result
	if s.direct {
		result = s.resultChannel(0)[s.y0*s.to.w:]
	}
	width := s.l.lanes // pixels per vector
	if s.lanes > 1 {
		width = 1
	}
	t.vectors = 0
	for i := range down {
		for j := 0; j < across; j += width {
			v := t.vectors
			t.b[v] = &source[s.vector(i, j)]
			c[v] = &result[s.place(ph, i, j)]
			s.l.setMask(&t.masks[v], s.l.lanes)
			if width > 1 {
				s.l.setMask(&t.masks[v], min(width, across-j))
			}
			t.vectors++
			if t.vectors == s.l.vectors || i == down-1 && j+width >= across {
				s.rowsOf(t, &c, biased)
				t.vectors = 0
			}
		}
	}
}

// vector returns the offset in the padded source copy from which the kernel reads for one result pixel. i and j are
// that pixel's row and column among the pixels of its phase.
func (s *slab) vector(i, j int) int {
	if s.lanes > 1 {
		return i*s.fromStep[0]*s.rowStep + j*s.fromStep[1]*s.lanes
	}
	return i*s.fromStep[0]*s.rowStep + j
}

// place returns the offset at which a result pixel is stored, relative to the first row that s covers. i and j are
// the pixel's row and column among the pixels of ph.
func (s *slab) place(ph *phase, i, j int) int {
	y := ph.y + i*s.toStep[0]
	switch {
	case s.lanes > 1:
		return (y*s.to.w + ph.x + j*s.toStep[1]) * s.lanes
	case s.direct:
		return y*s.to.w + j
	}
	width := s.resultRow()
	return y*width + ph.x*(width/s.toStep[1]) + j
}

// rowsOf runs the convolution kernel on one tile of pixels for all result channels, a few channels at a time. c
// points to the tile's vectors in the first result channel.
func (s *slab) rowsOf(t *tile, c *[maxVectors]*float32, biased bool) {
	weights, width := s.depth*s.places, 2*s.l.rows
	blocks := (s.rows + width - 1) / width
	packed := s.w.filter[s.group*blocks*weights*width:]
	for r := 0; r < s.rows; r += s.l.rows {
		t.rows = min(s.l.rows, s.rows-r)
		t.a = &packed[r/width*weights*width+r%width]
		for v := range t.vectors {
			t.c[v] = (*float32)(unsafe.Add(unsafe.Pointer(c[v]), r*s.cStep))
		}
		if biased {
			t.bias = &s.bias[s.group*s.rows+r]
		}
		s.l.image(t)
	}
}

// zero clears the result pixels of ph. It takes the place of the multiplication when no filter position contributes
// to these pixels.
func (s *slab) zero(ph *phase, down, across int) {
	result := s.result
	if s.direct {
		result = s.resultChannel(0)[s.y0*s.to.w:]
	}
	for r := range s.rows {
		for i := range down {
			for j := range across {
				at := r*s.cStep/4 + s.place(ph, i, j)
				clear(result[at : at+s.lanes])
			}
		}
	}
}

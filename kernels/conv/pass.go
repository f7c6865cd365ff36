package conv

import "github.com/gorun-ml/gorun/internal/sys/parallel"

// A pass computes a forward convolution or an input gradient. It reads a source (the input or the output gradient)
// and writes a result. The stride applies to the source in a forward pass, and to the result in a gradient pass. In
// each channel group, the result has p.rows channels, and each is a sum over p.depth source channels.
//
// The result is computed in phases. A phase is a set of result pixels, toStep apart, that use the same filter
// positions (taps):
//
//	result[y + i·toStep] = Σ source[i·fromStep + tap] · weight[tap]    over channels and taps
//
// Parts of the source are copied with zero padding, so that all indexing reduces to adding offsets. The copy uses
// whichever of two layouts wastes less work (see pass.best):
//
//	byPixels  [channel][y][x]         a SIMD vector holds pixels of one row; a row's last vector may be partial
//	byImages  [channel][y][x][image]  a SIMD vector holds one pixel of several images; suits any stride and width
type pass struct {
	images, groups      int
	rows, depth, places int // places is the number of filter positions
	from, to            area
	fromStep, toStep    [2]int
	x, out, bias        []float32
	relu                bool
}

type area struct{ h, w int }

// A tap is a filter position: its offset in the source and its index in the filter.
type tap struct{ dy, dx, at int }

// A phase is a set of result pixels that use the same filter positions. Its first pixel is (y, x), and the others
// follow at intervals of pass.toStep. taps is the range of its filter positions in Workspace.taps.
type phase struct {
	y, x  int
	taps  [2]int
	table [2]int // range of the workspace's table
}

// An entry is one row of the convolution kernel's offset table. It holds the byte offsets of the source pixels and
// of the weights for one channel and filter position.
type entry struct{ source, weight int32 }

// flatten treats each image as one long row if the filter is 1×1, without padding or stride.
func (p *pass) flatten(w *Workspace) {
	if p.places == 1 && w.taps[0] == (tap{}) && p.fromStep == [2]int{1, 1} && p.toStep == p.fromStep {
		p.from, p.to = area{1, p.from.h * p.from.w}, area{1, p.to.h * p.to.w}
	}
}

// packFilter rearranges the filter into w.filter for the convolution kernel. Each block of the packed filter covers
// as many result channels as two tiles do. Within a block, the result channel is the innermost dimension.
//
// A filter is normally result channels × source channels × positions, so packing a block takes one matrix
// transpose. If transposed is set, the filter is source channels × result channels × positions, and each source
// channel takes its own transpose.
func (p *pass) packFilter(l *level, w *Workspace, filter []float32, transposed bool) {
	if w.made {
		return
	}
	weights, width := p.depth*p.places, 2*l.rows
	blocks := (p.rows + width - 1) / width
	k := packing{pass: *p, l: l, from: filter, to: grow(&w.filter, p.groups*blocks*weights*width), blocks: blocks}
	if transposed {
		parallel.For(p.groups*p.depth, transposing(len(k.to)), k, packing.sourceChannels)
	} else {
		parallel.For(p.groups*blocks, transposing(len(k.to)), k, packing.resultBlocks)
	}
}

// packing holds the arguments of packFilter's loops. They read the filter sequentially, because it may be larger
// than all caches.
type packing struct {
	pass
	l        *level
	from, to []float32
	blocks   int // in each group
}

// resultBlocks packs part of a filter that is not transposed. [lo, hi) is a range of blocks of result channels (see
// pass.packFilter), numbered consecutively across all channel groups.
func (k packing) resultBlocks(_ *parallel.Thread, lo, hi int) {
	weights, width := k.depth*k.places, 2*k.l.rows
	for i := lo; i < hi; i++ {
		group, first := i/k.blocks, i%k.blocks*width
		k.l.transpose(k.to[i*weights*width:], width, k.from[(group*k.rows+first)*weights:], weights, min(width, k.rows-first), weights)
	}
}

// sourceChannels packs part of a transposed filter (see pass.packFilter). [lo, hi) is a range of source channels,
// numbered consecutively across all channel groups.
func (k packing) sourceChannels(_ *parallel.Thread, lo, hi int) {
	weights, width := k.depth*k.places, 2*k.l.rows
	for i := lo; i < hi; i++ {
		to := k.to[(i/k.depth*k.blocks*weights+i%k.depth*k.places)*width:]
		for b := range k.blocks {
			k.l.transpose(to[b*weights*width:], width, k.from[(i*k.rows+b*width)*k.places:], k.places, min(width, k.rows-b*width), k.places)
		}
	}
}

// sourceBytes is the size limit of the padded copy of a convolution's source. It may exceed the L2 cache, because
// only some of the copy's channels are in use at any moment.
const sourceBytes = 2 << 20

// A slab is the part of a convolution pass that is computed from one padded copy of the source: a range of result
// rows, for one channel group and one or several images.
type slab struct {
	pass
	w      *Workspace // the caller's, with the filter and the tables
	l      *level
	lanes  int  // images in the copy
	first  int  // index of the first image
	group  int  // index of the channel group
	y0, y1 int  // rows of the result
	direct bool // results are written in place

	source, result []float32 // this thread's padded copy, and its results unless they are written in place

	dy, dx        int  // smallest offsets of any tap
	reach         area // largest offsets of any tap, relative to the smallest
	steps         int  // the largest number of result rows in each phase
	height, width int  // of the copy, for that many rows
	rowStep       int  // row stride of the copy, in elements
	columns       int  // number of pixels, one stride apart, that are stored contiguously
	cStep         int  // channel stride of the result, in bytes
}

// form selects the layout of the padded copy of a convolution's source: a SIMD vector holds pixels of one row
// (byPixels), or one pixel of several images (byImages).
type form int

const (
	best form = iota
	byPixels
	byImages
)

// run computes the whole pass. f is the layout of the padded copy of the source.
func (p *pass) run(l *level, f form, w *Workspace) {
	s := slab{pass: *p, w: w, l: l, lanes: 1}
	if f == best {
		f = p.best(l, w)
	}
	if f == byImages {
		s.lanes = l.lanes
	}
	s.measure()
	s.tables()
	copies := (p.images + s.lanes - 1) / s.lanes * p.groups
	results := p.images * p.groups * p.rows * p.to.h * p.to.w
	work := parallel.Products(results*p.depth*len(w.taps)/len(w.phases)) + transposing(results)
	parallel.For(copies*p.phaseRows(), work, s, slab.each)
}

// phaseRows returns the result's height divided by its vertical stride, rounded up. That is the number of rows in
// the largest phase, a set of result pixels that use the same filter positions.
func (p *pass) phaseRows() int { return (p.to.h + p.toStep[0] - 1) / p.toStep[0] }

// each computes part of a convolution's result, in pieces that each need one padded copy of the source. [lo, hi) is
// a range of steps, numbered consecutively across all channel groups and images. A step covers toStep[0] result
// rows, so it is a single row unless the result is strided.
func (s slab) each(t *parallel.Thread, lo, hi int) {
	own, rows := parallel.Scratch(t, s.w), s.phaseRows()
	// Leave room for a whole vector, which is loaded even if only part of it is used.
	s.source = grow(&own.source, s.depth*s.height*s.rowStep+s.l.lanes)
	if !s.direct {
		s.result = grow(&own.result, s.rows*s.cStep/4)
	}
	for lo < hi {
		image, row := lo/rows, lo%rows
		n := min(s.steps, rows-row, hi-lo)
		s.first, s.group = image/s.groups*s.lanes, image%s.groups
		s.y0, s.y1 = row*s.toStep[0], min((row+n)*s.toStep[0], s.to.h)
		s.compute(s.height - (s.steps-n)*s.fromStep[0])
		lo += n
	}
}

// best returns the cheaper of the two layouts for the padded copy of the source. It estimates the cost of unused
// vector lanes and of copying, both in units of one vector multiplication.
func (p *pass) best(l *level, w *Workspace) form {
	across := (p.to.w + p.toStep[1] - 1) / p.toStep[1]
	products := float64(p.rows) * float64(p.depth) * float64(len(w.taps)) / float64(len(w.phases)) * float64(p.to.h*p.to.w)
	numbers := float64(p.depth*p.from.h*p.from.w + p.rows*p.to.h*p.to.w)
	used := func(n int) float64 { return float64((n+l.lanes-1)/l.lanes*l.lanes) / float64(n) }
	const copied = 1.5 // cost of transposing one element, in multiplications
	imagesCost := used(p.images) * (products + copied*numbers*float64(l.lanes)/8)
	pixelsCost := used(across) * products
	if p.toStep[1] > 1 || p.fromStep[1] > 1 {
		pixelsCost += 3 * copied * numbers * float64(l.lanes) / 8 // strided copies are not vectorized
	}
	if imagesCost < pixelsCost {
		return byImages
	}
	return byPixels
}

// measure sets the dimensions of the padded copy of the convolution's source, and the number of result rows that can
// be computed from one such copy.
func (s *slab) measure() {
	taps := s.w.taps
	low, top := tap{}, tap{}
	for i, t := range taps {
		if i == 0 {
			low, top = t, t
		}
		low.dy, low.dx = min(low.dy, t.dy), min(low.dx, t.dx)
		top.dy, top.dx = max(top.dy, t.dy), max(top.dx, t.dx)
	}
	s.dy, s.dx = low.dy, low.dx
	s.reach = area{top.dy - low.dy, top.dx - low.dx}
	across := (s.to.w + s.toStep[1] - 1) / s.toStep[1]
	s.width = (across-1)*s.fromStep[1] + top.dx - low.dx + 1
	s.columns = (s.width + s.fromStep[1] - 1) / s.fromStep[1]
	s.rowStep = s.width * s.lanes
	if s.lanes == 1 {
		s.rowStep = s.columns * s.fromStep[1]
	}
	heightOf := func(steps int) int { return (steps-1)*s.fromStep[0] + top.dy - low.dy + 1 }
	steps := s.phaseRows()
	most := sourceBytes
	if s.w.sourceBytes > 0 {
		most = s.w.sourceBytes
	}
	for steps > 1 && s.depth*heightOf(steps)*s.rowStep*4 > most {
		steps = (steps + 1) / 2
	}
	s.steps, s.height = steps, heightOf(steps)
	s.direct = s.lanes == 1 && s.toStep[1] == 1
	s.cStep = min(steps*s.toStep[0], s.to.h) * s.resultRow() * 4
	if s.direct {
		s.cStep = s.to.h * s.to.w * 4
	}
}

// resultRow returns the number of elements per row of the result buffer.
func (s *slab) resultRow() int {
	if s.lanes > 1 {
		return s.to.w * s.lanes
	}
	return (s.to.w + s.toStep[1] - 1) / s.toStep[1] * s.toStep[1]
}

// tables builds the offset tables through which the convolution kernel reads the source and the weights. Each phase
// (a set of result pixels that use the same filter positions) has its own table, with one entry per source channel
// and filter position.
func (s *slab) tables() {
	s.w.table = s.w.table[:0]
	for i := range s.w.phases {
		ph := &s.w.phases[i]
		ph.table[0] = len(s.w.table)
		for c := range s.depth {
			for _, t := range s.w.taps[ph.taps[0]:ph.taps[1]] {
				at := (c*s.height+t.dy-s.dy)*s.rowStep + s.column(t.dx-s.dx)
				weight := (c*s.places + t.at) * 2 * s.l.rows
				s.w.table = append(s.w.table, entry{int32(4 * at), int32(4 * weight)})
			}
		}
		ph.table[1] = len(s.w.table)
	}
}

// column returns the offset of column x within a row of the padded copy of the source.
func (s *slab) column(x int) int {
	if s.lanes > 1 {
		return x * s.lanes
	}
	step := s.fromStep[1]
	return x%step*s.columns + x/step
}

package conv

import (
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// images is a batch of images in NCHW layout.
type images struct {
	data     []float32
	channels int
	area
}

// squares describes how the Winograd algorithm divides each image into 4×4 input squares that yield 2×2 result pixels
// each. The rows of squares are counted through all images of the batch, and divided into chunks that are processed
// together. The transforms work on ranges of the current chunk's rows.
type squares struct {
	l            *level
	w            *Workspace
	from, to     images // the input, and the result or its gradient
	padding      [2]int
	filter, bias []float32 // the filter is transformed
	relu         bool

	rows, chunk  int // rows of squares in all, and at a time
	down, across int // squares of an image
	high         int // squares of a full chunk

	first, n    int       // rows of the current chunk
	input, sums []float32 // the 16 matrices of from and to, each of high × channels
}

// cut divides a batch for the Winograd algorithm into chunks of equal size, with about squaresAtOnce squares. from is
// the input, and to is the result or its gradient. w.filter must hold the transformed filter.
func (l *level) cut(w *Workspace, batch int, from, to images, padding [2]int) squares {
	q := squares{l: l, w: w, from: from, to: to, padding: padding, filter: w.filter}
	q.down, q.across = (to.h+1)/2, (to.w+1)/2
	q.rows = batch * q.down
	chunks := max(q.rows*q.across/squaresAtOnce, 1)
	q.chunk = (q.rows + chunks - 1) / chunks
	q.high = q.chunk * q.across
	return q
}

func (q *squares) chunks() int { return (q.rows + q.chunk - 1) / q.chunk }

// seek selects the chunk with the given index as the one that q processes next.
func (q *squares) seek(chunk int) {
	q.first = chunk * q.chunk
	q.n = min(q.chunk, q.rows-q.first)
}

// matrix returns the distance between two of the 16 matrices of q.input or q.sums, in elements. It has one spare cache
// line, because the transforms access all matrices together, which otherwise often share a set of the cache.
func (q *squares) matrix(channels int) int { return q.high*channels + 16 }

// use allocates q's buffers for the Winograd-transformed input and result from the workspace w.
func (q *squares) use(w *Workspace) {
	q.w = w
	q.input = grow(&w.input, matrices*q.matrix(q.from.channels))
	q.sums = grow(&w.sums, matrices*q.matrix(q.to.channels))
}

// A band is a range of rows of one image in channels-last layout.
type band struct {
	pixels     []float32
	rows, wide int // height and width in pixels
	image      int // index in the batch
	top, left  int // position in the image, which is negative in the padding
}

// bands splits a range [lo, hi) of rows of Winograd squares at image boundaries, and calls f for each part. It
// passes the index of the part's first square, its number of squares, and an uninitialized channels-last buffer (a
// band) for its pixels. The buffer has the given number of channels. Its height and width exceed those of the
// part's result pixels by margin.
func (q *squares) bands(t *parallel.Thread, lo, hi, channels, margin int, f func(first, n int, b band)) {
	wide := 2*q.across + margin
	memory := grow(&parallel.Scratch(t, q.w).source, (2*q.down+margin)*wide*channels)
	for lo < hi {
		row := (q.first + lo) % q.down
		n := min(q.down-row, hi-lo)
		b := band{rows: 2*n + margin, wide: wide, image: (q.first + lo) / q.down, top: 2 * row}
		b.pixels = memory[:b.rows*wide*channels]
		f(lo*q.across, n*q.across, b)
		lo += n
	}
}

// corner returns the index, among the pixels of b, of the top left pixel of the i-th Winograd square in b.
func (q *squares) corner(b *band, i int) int { return i/q.across*2*b.wide + i%q.across*2 }

// transformInput applies the Winograd input transform to the 4×4 input squares in rows [lo, hi) of the current
// chunk, and stores the results in q.input.
func (q squares) transformInput(t *parallel.Thread, lo, hi int) {
	channels := q.from.channels
	matrix := 4 * q.matrix(channels)
	s := sandwich{fromCol: 4 * channels, toRow: side * matrix, toCol: matrix, vectors: channels / q.l.lanes}
	q.bands(t, lo, hi, channels, side-2, func(first, n int, b band) {
		b.top, b.left = b.top-q.padding[0], -q.padding[1]
		q.l.toChannelsLast(&b, &q.from)
		s.fromRow = 4 * b.wide * channels
		for i := range n {
			s.from, s.to = &b.pixels[q.corner(&b, i)*channels], &q.input[(first+i)*channels]
			q.l.input(&s)
		}
	})
}

// transformResult applies the Winograd output transform to the matrix products in q.sums, and stores the resulting
// pixels in q.to. [lo, hi) is a range of the current chunk's rows of squares.
func (q squares) transformResult(t *parallel.Thread, lo, hi int) {
	channels := q.to.channels
	matrix := 4 * q.matrix(channels)
	s := sandwich{fromRow: side * matrix, fromCol: matrix, toCol: 4 * channels, vectors: channels / q.l.lanes}
	if !q.relu {
		s.least = float32(math.Inf(-1))
	}
	q.bands(t, lo, hi, channels, 0, func(first, n int, b band) {
		s.toRow = 4 * b.wide * channels
		for i := range n {
			s.from, s.to = &q.sums[(first+i)*channels], &b.pixels[q.corner(&b, i)*channels]
			q.l.result(&s)
		}
		q.l.toChannelsFirst(&q.to, &b)
	})
}

// transformGradient applies the transpose of the Winograd output transform to the output gradient in q.to, and
// stores the results in q.sums. [lo, hi) is a range of rows of 2×2 output squares, as in transformResult.
func (q squares) transformGradient(t *parallel.Thread, lo, hi int) {
	channels := q.to.channels
	matrix := 4 * q.matrix(channels)
	s := sandwich{fromCol: 4 * channels, toRow: side * matrix, toCol: matrix, vectors: channels / q.l.lanes}
	q.bands(t, lo, hi, channels, 0, func(first, n int, b band) {
		q.l.toChannelsLast(&b, &q.to)
		s.fromRow = 4 * b.wide * channels
		for i := range n {
			s.from, s.to = &b.pixels[q.corner(&b, i)*channels], &q.sums[(first+i)*channels]
			q.l.spread(&s)
		}
	})
}

// toChannelsLast copies the image rows that b covers from the NCHW batch from into b, in channels-last layout.
// Pixels of b outside the image become zero. It reads each group of channels sequentially, which suits the hardware
// prefetcher.
func (l *level) toChannelsLast(b *band, from *images) {
	size, channels := from.h*from.w, from.channels
	y0, y1 := max(b.top, 0), min(b.top+b.rows, from.h)
	if b.wide != from.w || y1-y0 != b.rows {
		clear(b.pixels)
	}
	run := rowsAtOnce(b, from)
	for c := 0; c < channels; c += l.lanes {
		for y := y0; y < y1; y += run {
			to := b.pixels[((y-b.top)*b.wide-b.left)*channels+c:]
			l.transpose(to, channels, from.data[(b.image*channels+c)*size+y*from.w:], size, l.lanes, min(run, y1-y)*from.w)
		}
	}
}

// toChannelsFirst copies the channels-last pixels in b back to their image in the NCHW batch to. It skips pixels of
// b that lie outside the image.
func (l *level) toChannelsFirst(to *images, b *band) {
	size, channels := to.h*to.w, to.channels
	end, run := min(b.top+b.rows, to.h), rowsAtOnce(b, to)
	for c := 0; c < channels; c += l.lanes {
		for y := b.top; y < end; y += run {
			from := b.pixels[(y-b.top)*b.wide*channels+c:]
			l.transpose(to.data[(b.image*channels+c)*size+y*to.w:], size, from, channels, min(run, end-y)*to.w, l.lanes)
		}
	}
}

// rowsAtOnce returns how many pixel rows one transpose can copy between the buffer b and an image: all of b's rows
// if both have the same width, and otherwise 1.
func rowsAtOnce(b *band, of *images) int {
	if b.wide == of.w {
		return b.rows
	}
	return 1
}

package gemm

import "unsafe"

// prefetchFrom is the number of elements from which B is assumed not to be in the L2 cache.
const prefetchFrom = 1 << 16

// line is the size of a cache line in bytes.
const line = 64

// A lookahead prefetches what the next call of level.group reads, a little with each tile of the current call. The
// hardware prefetcher starts too late, and doesn't follow rows that are far apart.
//
// The tile kernel itself prefetches a contiguous range, at a steady rate. Separate rows are prefetched between tiles.
type lookahead struct {
	at         uintptr
	step       int // in bytes: between rows, or between the depth steps of a tile if the range is contiguous
	bytes      int // of a row; 0 if the range is contiguous
	left, each int // rows in all, and per tile
}

// lookahead returns the lookahead for multiplying rows [first, end) of op(A) by block b.
func (l *level) lookahead(p *Product, b *block, first, end int) lookahead {
	width := l.lanes * l.vectors
	region := func(from []float32, stride, rows, cols int) lookahead {
		tiles := (end - first + l.rows - 1) / l.rows * ((b.cols + width - 1) / width)
		at := uintptr(unsafe.Pointer(unsafe.SliceData(from)))
		if stride == cols {
			return lookahead{at: at, step: min((4*rows*cols-1)/(tiles*b.depth)+1, line)}
		}
		return lookahead{at: at, step: 4 * stride, bytes: 4 * cols, left: rows, each: (rows + tiles - 1) / tiles}
	}
	switch rows := min(end-first, p.M-end); {
	case l.kind == portable:
		return lookahead{}
	case rows > 0 && p.TransA:
		return region(p.A[b.k*p.LDA+end:], p.LDA, b.depth, rows)
	case rows > 0:
		return region(p.A[end*p.LDA+b.k:], p.LDA, rows, b.depth)
	case first > 0 || p.TransB || p.B16 != nil:
		return lookahead{}
	case p.N == p.LDB && p.N <= narrow:
		// B is a panel of a packed matrix, and the next panel follows it. Each block prefetches its share.
		next := (b.k+b.depth)*p.N + b.j*b.depth
		if next >= len(p.B) {
			return lookahead{}
		}
		return region(p.B[next:], b.cols, b.depth, b.cols)
	case p.K*p.LDB < prefetchFrom:
		return lookahead{}
	case b.j+b.cols < p.N:
		return region(p.B[b.k*p.LDB+b.j+b.cols:], p.LDB, b.depth, width)
	case b.k+b.depth < p.K:
		return region(p.B[(b.k+b.depth)*p.LDB:], p.LDB, min(depth, p.K-b.k-b.depth), width)
	}
	return lookahead{}
}

// prefetch prefetches the share of tile t, or sets t up to do so.
func (a *lookahead) prefetch(t *tile) {
	if a.bytes == 0 {
		t.ahead, t.aheadStep = a.at, a.step
		a.at += uintptr(t.depth * a.step)
		return
	}
	if n := min(a.each, a.left); n > 0 {
		prefetchRows(a.at, a.step, n, a.bytes)
		a.at, a.left = a.at+uintptr(n*a.step), a.left-n
	}
}

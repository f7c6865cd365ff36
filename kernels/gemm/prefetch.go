package gemm

import "unsafe"

// prefetchFrom is the number of elements from which B is assumed not to be in the L2 cache.
const prefetchFrom = 1 << 16

// A lookahead prefetches the next panel of B (a block of columns as wide as the kernel's tile) while the current
// panel is being multiplied. It fetches a few rows before each tile is computed. The rows of a panel are too far
// apart for the hardware prefetcher, so reading a layer's weights would otherwise wait for memory.
type lookahead struct {
	at         uintptr
	step       int // in bytes
	left, each int // rows in all, and per tile
}

// nextPanel returns the lookahead for the panel that follows the one at row k and column j of B.
func (l *level) nextPanel(p *Product, k, j int) lookahead {
	if l.kind == portable || p.TransB || p.B16 != nil || p.K*p.LDB < prefetchFrom {
		return lookahead{}
	}
	if j += l.lanes * l.vectors; j >= p.N {
		k, j = k+depth, 0
	}
	if k >= p.K {
		return lookahead{}
	}
	rows, tiles := min(depth, p.K-k), (p.M+l.rows-1)/l.rows
	return lookahead{at: uintptr(unsafe.Pointer(&p.B[k*p.LDB+j])), step: 4 * p.LDB, left: rows, each: (rows + tiles - 1) / tiles}
}

// prefetch prefetches the next few rows of the upcoming panel of B. Calling it once per tile of the current panel
// covers all of those rows.
func (a *lookahead) prefetch(l *level) {
	if n := min(a.each, a.left); n > 0 {
		l.prefetchRows(a.at, a.step, n)
		a.at, a.left = a.at+uintptr(n*a.step), a.left-n
	}
}

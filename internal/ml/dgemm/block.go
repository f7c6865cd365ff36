package dgemm

import "unsafe"

const (
	// maxDepth is the largest block size along K. A tile's rows of A then stay in the L1 cache.
	maxDepth = 320

	// blockElements is the size of a block of B, which stays in the L2 cache while all rows of A pass by.
	blockElements = 256 << 10 / 8

	// packFrom is the number of tiles that must read an element of A or B for packing it to pay off.
	packFrom = 4
)

// A region is the rows [top, bottom) and the columns [left, right) of C.
type region struct{ top, bottom, left, right int }

// A block is the contribution of rows [k, k+depth) of op(B) to a region of C.
type block struct {
	region
	k, depth int
	packed   []float64 // that part of op(B), as a sequence of panels as wide as a tile; nil if B is read in place
}

// blocks computes region r of C on one thread. It packs each element of B at most once.
func (l *level) blocks(w *Workspace, p *Product, r region) {
	depth, cols := p.K, r.right-r.left
	if depth > maxDepth {
		depth = divideUp(depth, divideUp(depth, maxDepth))
	}
	if cols*depth > blockElements {
		cols = divideUp(cols, divideUp(cols*depth, blockElements)*l.width) * l.width
	}
	pack := p.TransB || r.bottom-r.top >= packFrom*l.rows && p.LDB > l.width
	b := block{region: r}
	for b.k = 0; b.k < p.K; b.k += depth {
		b.depth = min(depth, p.K-b.k)
		for b.left = r.left; b.left < r.right; b.left += cols {
			b.right = min(b.left+cols, r.right)
			if pack {
				l.packB(w, p, &b)
			}
			l.tiles(w, p, &b)
		}
	}
}

// tiles computes a block, one row of tiles after another.
func (l *level) tiles(w *Workspace, p *Product, b *block) {
	rowStride, depthStride := p.stridesA()
	t := tile{
		rowStep: 8 * rowStride, depthStep: 8 * depthStride, bStep: 8 * p.LDB, cStep: 8 * p.LDC,
		depth: b.depth, alpha: p.Alpha, beta: p.Beta,
	}
	if b.k > 0 {
		t.beta = 1
	}
	if b.packed != nil {
		t.bStep = 8 * l.width
	}
	gather := p.TransA && b.right-b.left >= packFrom*l.width
	for i := b.top; i < b.bottom; i += l.rows {
		a := p.A[i*rowStride+b.k*depthStride:]
		t.a, t.rows = &a[0], min(l.rows, b.bottom-i)
		if gather {
			t.a, t.depthStep = &l.packA(w, a, p.LDA, b.depth, t.rows)[0], 8*maxRows
		}
		for panel, j := 0, b.left; j < b.right; panel, j = panel+1, j+l.width {
			if cols := min(l.width, b.right-j); cols != t.cols {
				l.setColumns(&t, cols)
			}
			if b.packed != nil {
				t.b = &b.packed[(j-b.left)*b.depth]
			} else {
				t.b = &p.B[b.k*p.LDB+j]
			}
			t.c = &p.C[i*p.LDC+j]
			t.ahead, t.aheadStep = l.lookahead(p, b, i+l.rows, panel)
			l.run(&t)
		}
	}
}

// lookahead returns the address and the stride in bytes at which a tile in the given panel prefetches. Together, a
// row of tiles prefetches the elements of A for the next one, which starts at row next.
func (l *level) lookahead(p *Product, b *block, next, panel int) (at uintptr, step int) {
	switch {
	case next+l.rows > b.bottom:
	case p.TransA:
		if panel == 0 {
			return address(&p.A[b.k*p.LDA+next+l.rows-1]), 8 * p.LDA
		}
	case p.LDA == b.depth: // the rows are contiguous
		if panel == 0 {
			return address(&p.A[next*p.LDA]), 8 * l.rows
		}
	case panel < l.rows:
		return address(&p.A[(next+panel)*p.LDA+b.k]), 8
	}
	return address(&p.A[0]), 0 // an unmapped address would cost a page table walk in each step
}

func address(x *float64) uintptr { return uintptr(unsafe.Pointer(x)) }

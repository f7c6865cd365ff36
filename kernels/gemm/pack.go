package gemm

import "math"

// packBlock packs the panels of b into w.panel, and sets b.packed.
func (l *level) packBlock(w *Workspace, p *Product, b *block) {
	width := l.lanes * l.vectors
	b.packed = grown(&w.panel, (b.cols+width-1)/width*width*b.depth)
	for j := 0; j < b.cols; j += width {
		panel, cols := b.packed[j*b.depth:], min(width, b.cols-j)
		if p.B16 != nil {
			l.packHalves(w, panel, p, b.k, b.depth, b.j+j, cols)
		} else {
			l.pack(panel, p, b.k, b.depth, b.j+j, cols)
		}
	}
}

// pack copies the depth × cols block of op(B) that starts at row k and column j into panel. The copy is row-major,
// and its row stride is the width of the kernel's tile.
func (l *level) pack(panel []float32, p *Product, k, depth, j, cols int) {
	width := l.lanes * l.vectors
	if !p.TransB {
		l.copyColumns(panel, p.B[k*p.LDB+j:], width, p.LDB, depth, cols)
		return
	}
	c, fours := 0, depth/4
	if l.kind != portable && fours > 0 && cols >= l.lanes {
		for ; c < cols; c += l.lanes {
			c = min(c, cols-l.lanes) // the last vector overlaps the previous one
			from := p.B[(j+c)*p.LDB+k:]
			l.turn(panel[c:], from, width, p.LDB, fours)
			for i := range l.lanes {
				for r := 4 * fours; r < depth; r++ {
					panel[r*width+c+i] = from[i*p.LDB+r]
				}
			}
		}
	}
	// Copying four columns at a time fills a quarter of a cache line per write.
	for ; c+4 <= cols; c += 4 {
		from := p.B[(j+c)*p.LDB+k:]
		b0, b1, b2, b3 := from[:depth], from[p.LDB:][:depth], from[2*p.LDB:][:depth], from[3*p.LDB:][:depth]
		to := panel[c:]
		for r := range depth {
			at := (*[4]float32)(to[r*width:])
			at[0], at[1], at[2], at[3] = b0[r], b1[r], b2[r], b3[r]
		}
	}
	for ; c < cols; c++ {
		for r, v := range p.B[(j+c)*p.LDB+k:][:depth] {
			panel[r*width+c] = v
		}
	}
}

// gather packs the elements of a transposed A that multiply block b in rows [first, end) of C. It returns a matrix
// with a row stride of narrow. Without packing, each depth step of a tile would read from a different page, and the
// cache lines would compete for a few sets of the cache.
func (l *level) gather(w *Workspace, p *Product, b *block, first, end int) []float32 {
	to := grown(&w.gathered, b.depth*narrow)
	l.copyColumns(to, p.A[b.k*p.LDA+first:], narrow, p.LDA, b.depth, end-first)
	return to
}

// copyColumns copies a matrix of rows × cols. dstStep and srcStep are row strides in elements.
func (l *level) copyColumns(dst, src []float32, dstStep, srcStep, rows, cols int) {
	done := 0
	if l.kind != portable && cols >= l.lanes {
		done = cols / l.lanes * l.lanes
		l.copyRows(dst, src, dstStep, srcStep, rows, cols/l.lanes)
	}
	for r := 0; r < rows && done < cols; r++ {
		copy(dst[r*dstStep:][done:cols], src[r*srcStep+done:])
	}
}

// packHalves copies a panel of a bfloat16 B into panel as float32, in the same layout as pack. A transposed B is
// first widened and then transposed.
func (l *level) packHalves(w *Workspace, panel []float32, p *Product, k, depth, j, cols int) {
	if !p.TransB {
		l.widen(panel, p.B16[k*p.LDB+j:], l.lanes*l.vectors, p.LDB, depth, cols)
		return
	}
	wide := Product{TransB: true, B: grown(&w.b, cols*depth), LDB: depth}
	l.widen(wide.B, p.B16[j*p.LDB+k:], depth, p.LDB, cols, depth)
	l.pack(panel, &wide, 0, depth, 0, cols)
}

// widen converts rows of bfloat16 to float32.
func (l *level) widen(dst []float32, src []uint16, dstStep, srcStep, rows, cols int) {
	done := 0
	if l.kind != portable && cols >= stripLanes {
		done = cols / stripLanes * stripLanes
		widenRows(dst, src, dstStep, srcStep, rows, cols/stripLanes)
	}
	for r := 0; r < rows && done < cols; r++ {
		to := dst[r*dstStep:][done:cols]
		for c, v := range src[r*srcStep:][done:cols] {
			to[c] = widened(v)
		}
	}
}

func widened(v uint16) float32 { return math.Float32frombits(uint32(v) << 16) }

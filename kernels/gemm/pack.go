package gemm

import "math"

// pack copies the depth × cols block of op(B) that starts at row k and column j into panel. The copy is row-major,
// and its row stride is the width of the kernel's tile.
func (l *level) pack(panel []float32, p *Product, k, depth, j, cols int) {
	width := l.lanes * l.vectors
	if !p.TransB {
		if l.kind != portable && cols == width {
			l.copyRows(panel, p.B[k*p.LDB+j:], width, p.LDB, depth)
			return
		}
		for r := range depth {
			copy(panel[r*width:][:cols], p.B[(k+r)*p.LDB+j:])
		}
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

// gather packs the range [k, k+depth) of the K dimension of a transposed A into w.gathered, so that the elements
// that each kernel tile reads are contiguous.
func (l *level) gather(w *Workspace, p *Product, k, depth int) {
	to := grown(&w.gathered, (p.M+l.rows)*depth)
	const together = 8 // rows per pass, so that whole cache lines are written together
	for first := 0; first < depth; first += together {
		for i := 0; i < p.M; i += l.rows {
			n := min(l.rows, p.M-i)
			for r := first; r < min(first+together, depth); r++ {
				copy(to[i*depth+r*l.rows:][:n], p.A[(k+r)*p.LDA+i:])
			}
		}
	}
}

// packHalves copies a panel of a bfloat16 B into w.panel as float32, in the same layout as pack. A transposed B is
// first widened and then transposed.
func (l *level) packHalves(w *Workspace, p *Product, k, depth, j, cols int) {
	if !p.TransB {
		l.widen(w.panel, p.B16[k*p.LDB+j:], l.lanes*l.vectors, p.LDB, depth, cols)
		return
	}
	wide := Product{TransB: true, B: grown(&w.b, cols*depth), LDB: depth}
	l.widen(wide.B, p.B16[j*p.LDB+k:], depth, p.LDB, cols, depth)
	l.pack(w.panel, &wide, 0, depth, 0, cols)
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

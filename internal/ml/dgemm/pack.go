package dgemm

// packRows is the number of rows of B that are copied to all panels before the following rows. The hardware
// prefetcher can follow that many streams.
const packRows = 8

// packB copies a block's part of op(B) into w, and sets b.packed.
func (l *level) packB(w *Workspace, p *Product, b *block) {
	b.packed = grown(&w.b, (b.right-b.left+l.width)*b.depth)
	if p.TransB {
		for j := b.left; j < b.right; j += l.width {
			l.transpose(b.packed[(j-b.left)*b.depth:], p.B[j*p.LDB+b.k:], p.LDB, b.depth, min(l.width, b.right-j))
		}
		return
	}
	for k := 0; k < b.depth; k += packRows {
		for j := b.left; j < b.right; j += l.width {
			dst, src := b.packed[(j-b.left)*b.depth+k*l.width:], p.B[(b.k+k)*p.LDB+j:]
			l.copyMatrix(dst, src, l.width, p.LDB, min(packRows, b.depth-k), min(l.width, b.right-j))
		}
	}
}

// packA returns a copy of a tile's depth × rows elements of a transposed A, with a row stride of maxRows. In place,
// they would lie on many pages, and compete for a few sets of the cache.
func (l *level) packA(w *Workspace, a []float64, stride, depth, rows int) []float64 {
	packed := grown(&w.a, depth*maxRows)
	l.copyMatrix(packed, a, maxRows, stride, depth, rows)
	return packed
}

// copyMatrix copies a matrix of rows × cols. Strides are in elements.
func (l *level) copyMatrix(dst, src []float64, dstStride, srcStride, rows, cols int) {
	if cols < l.lanes {
		for r := range rows {
			copy(dst[r*dstStride:][:cols], src[r*srcStride:])
		}
		return
	}
	vectors := l.wholeVectors(cols)
	l.copyRows(dst, src, dstStride, srcStride, rows, vectors)
	if vectors*l.lanes < cols {
		last := cols - l.lanes // overlaps the previous vector
		l.copyRows(dst[last:], src[last:], dstStride, srcStride, rows, 1)
	}
}

// transpose fills depth × cols elements of a panel from src, which is cols × depth.
func (l *level) transpose(panel, src []float64, stride, depth, cols int) {
	done := 0
	if cols >= l.lanes && depth >= 2 {
		done = depth &^ 1
		for c := 0; c < cols; c += l.lanes {
			c = min(c, cols-l.lanes) // the last vector overlaps the previous one
			l.turn(panel[c:], src[c*stride:], l.width, stride, depth/2)
		}
	}
	for k := done; k < depth; k++ {
		row := panel[k*l.width:][:cols]
		for c := range row {
			row[c] = src[c*stride+k]
		}
	}
}

// grown returns n elements of *memory that start at a cache line, and enlarges *memory if necessary.
func grown(memory *[]float64, n int) []float64 {
	const line = 64
	if len(*memory) < n {
		x := make([]float64, n+line/8)
		*memory = x[-address(&x[0])%line/8:]
	}
	return (*memory)[:n]
}

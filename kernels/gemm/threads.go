package gemm

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// Threads divide the rows or columns of C, and never the K dimension. The kernel is chosen for the whole product.
// Each element of C is therefore computed in the same way for any number of threads.

// A job is a product that threads compute in parts.
type job struct {
	Product
	l *level
	w *Workspace // the caller's

	parts               int // of the rows of C
	stepA, stepB, stepC int // between the products of a batch
}

// minRows is the fewest rows of C in a part. Each part packs all of B.
const minRows = 48

// time estimates the time of p on one thread. With few rows, that is the time to read B.
func (p *Product) time() time.Duration { return parallel.Products(max(p.M, 4) * p.N * p.K) }

// workspace returns the scratch memory of thread t, with the options of w.
func (w *Workspace) workspace(t *parallel.Thread) *Workspace {
	own := parallel.Scratch(t, w)
	if own != w {
		own.BFloat16, own.FewRows = w.BFloat16, w.FewRows
	}
	return own
}

// tiles computes p with the tile kernels. It divides the rows if there are enough, because the operators before and
// after a product usually do so too, and a thread then finds its rows in its own cache.
func (l *level) tiles(w *Workspace, p *Product) {
	threads, width := parallel.Threads(), l.lanes*l.vectors
	j := job{Product: *p, l: l, w: w}
	switch {
	case p.M >= threads*l.blockRows(p) || p.M >= max(p.N, threads*minRows):
		j.parts = max(p.M/minRows/threads, 1) * threads
	case p.M > p.N:
		j.parts = min(threads, p.M/l.rows+1)
	default:
		parallel.For((p.N+width-1)/width, p.time(), j, job.tileColumns)
		return
	}
	parallel.For(j.parts, p.time(), j, job.tileRows)
}

// tileRows computes the parts [lo, hi) of the rows of C.
func (j job) tileRows(t *parallel.Thread, lo, hi int) {
	tiles := (j.M + j.l.rows - 1) / j.l.rows
	first, end := lo*tiles/j.parts*j.l.rows, min(hi*tiles/j.parts*j.l.rows, j.M)
	if first < end {
		part := j.rows(first, end)
		j.l.blocks(j.w.workspace(t), &part)
	}
}

// tileColumns computes the columns of C that belong to the panels [lo, hi) of B.
func (j job) tileColumns(t *parallel.Thread, lo, hi int) {
	width := j.l.lanes * j.l.vectors
	part := j.Columns(lo*width, min(hi*width, j.N))
	j.l.blocks(j.w.workspace(t), &part)
}

// sweepStrips computes the strips [lo, hi) of C, each of stripCols columns, with sweep.
func (j job) sweepStrips(t *parallel.Thread, lo, hi int) {
	for first := lo * stripCols; first < hi*stripCols; first += sweepCols {
		part := j.Columns(first, min(first+sweepCols, hi*stripCols))
		sweep(j.w.workspace(t), &part)
	}
}

// dotStrips computes the strips [lo, hi) of C with dots.
func (j job) dotStrips(t *parallel.Thread, lo, hi int) {
	part := j.Columns(lo*stripCols, min(hi*stripCols, j.N))
	j.l.dots(j.w.workspace(t), &part)
}

// batch computes the products [lo, hi) of a batch.
func (j job) batch(t *parallel.Thread, lo, hi int) {
	p, w := j.Product, j.w.workspace(t)
	for i := lo; i < hi; i++ {
		p.A, p.C = j.A[i*j.stepA:], j.C[i*j.stepC:]
		if j.B16 != nil {
			p.B16 = j.B16[i*j.stepB:]
		} else {
			p.B = j.B[i*j.stepB:]
		}
		Multiply(w, p)
	}
}

package gemm

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// Threads divide the rows or columns of C, and never the K dimension. The kernel is chosen for the whole product.
// Each element of C is therefore computed in the same way for any number of threads.

// A job holds the arguments of a matrix multiplication, or a batch of them, that is divided among threads.
type job struct {
	Product
	l *level
	w *Workspace // the caller's

	parts               int // of the rows of C
	stepA, stepB, stepC int // between the products of a batch
}

// minRows is the fewest rows of C that are worth giving to a thread as a separate part of a matrix multiplication,
// because each such part packs all of B again.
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

// tiles computes p on several threads with the general, register-tiled kernels. It divides the rows of C among the
// threads if there are enough rows, and otherwise the columns. Rows are preferred because the operators before and
// after a multiplication usually divide by rows too, so a thread finds its rows in its own cache.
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

// tileRows computes a range of rows of C. The rows are divided into j.parts parts of whole tiles, and [lo, hi) is a
// range of those parts.
func (j job) tileRows(t *parallel.Thread, lo, hi int) {
	tiles := (j.M + j.l.rows - 1) / j.l.rows
	first, end := lo*tiles/j.parts*j.l.rows, min(hi*tiles/j.parts*j.l.rows, j.M)
	if first < end {
		part := j.rows(first, end)
		j.l.blocks(j.w.workspace(t), &part)
	}
}

// tileColumns computes the range [lo, hi) of C's columns, in units of the kernel's tile width.
func (j job) tileColumns(t *parallel.Thread, lo, hi int) {
	width := j.l.lanes * j.l.vectors
	part := j.Columns(lo*width, min(hi*width, j.N))
	j.l.blocks(j.w.workspace(t), &part)
}

// sweepStrips computes the range [lo, hi) of C's columns, in units of stripCols. It uses sweep, the kernel for an A
// with few rows and a B that is not transposed.
func (j job) sweepStrips(t *parallel.Thread, lo, hi int) {
	for first := lo * stripCols; first < hi*stripCols; first += sweepCols {
		part := j.Columns(first, min(first+sweepCols, hi*stripCols))
		sweep(j.w.workspace(t), &part)
	}
}

// dotStrips computes the range [lo, hi) of C's columns, in units of stripCols. It uses dots, the kernel for an A
// with few rows and a transposed B.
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

//go:build openblas

package openblas

/*
#cgo LDFLAGS: -lopenblas
void cblas_sgemm(int order, int ta, int tb, int m, int n, int k, float alpha, const float *a, int lda, const float *b, int ldb, float beta, float *c, int ldc);
void openblas_set_num_threads(int n);
char *openblas_get_config(void);
char *openblas_get_corename(void);
*/
import "C"

import (
	"strings"
	"sync"
)

// Linked reports whether OpenBLAS is linked in.
const Linked = true

// alone limits OpenBLAS to one thread on its first call. The limit applies even if the rank's other kernels use
// several threads.
var alone = sync.OnceFunc(func() { C.openblas_set_num_threads(1) })

// Name returns the OpenBLAS version and the CPU type whose kernels it selected.
func Name() string {
	version := strings.Fields(C.GoString(C.openblas_get_config()))
	return strings.Join(version[:min(2, len(version))], " ") + " for " + C.GoString(C.openblas_get_corename())
}

// CBLAS constants.
const (
	rowMajor = 101
	plain    = 111
	turned   = 112
)

// Multiply computes C = alpha·op(A)·op(B) + beta·C, where op(A) is m × k and op(B) is k × n. No matrix may be
// empty.
func Multiply(transA, transB bool, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int) {
	alone()
	C.cblas_sgemm(rowMajor, form(transA), form(transB), C.int(m), C.int(n), C.int(k), C.float(alpha),
		(*C.float)(&a[0]), C.int(lda), (*C.float)(&b[0]), C.int(ldb), C.float(beta), (*C.float)(&c[0]), C.int(ldc))
}

func form(trans bool) C.int {
	if trans {
		return turned
	}
	return plain
}

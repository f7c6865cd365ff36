// Command asm generates the assembly for packages gemm and dgemm. The tile kernel is described once and emitted for
// AVX2 and AVX-512, in float32 and float64.
package main

import (
	"errors"
	"log"

	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

func main() {
	err := errors.Join(assembly.Write(generate()), assembly.Write(generateInt8()), assembly.Write(generateFloat64()))
	if err != nil {
		log.Fatal("asm: ", err)
	}
}

// generate returns the files of the package.
func generate() (assembly.Files, error) {
	w := &writer{Writer: assembly.New()}
	for _, width := range []int{assembly.AVX2, assembly.AVX512} {
		w.tileAndPacking(width)
		if !w.Wide() {
			w.prefetchRows()
			w.widenRows()
			w.few("dots", "multiplies at most 4 rows of A by 3 rows of a transposed B.", w.dots)
			w.few("sweep", "adds to sums the products of at most 4 rows of A and some rows of B.", w.sweep)
		}
	}
	w.paired = true
	w.tile()
	w.pairs()
	files, err := w.Files("gemm", "tile")
	for name, text := range files {
		files[name] = encode(text)
	}
	return files, err
}

// tileAndPacking sets the vector width, and emits the kernels that float32 and float64 have in common.
func (w *writer) tileAndPacking(width int) {
	w.Width, w.most = width, assembly.Size{Rows: 6, Vectors: 2}
	if w.Wide() {
		w.most = assembly.Size{Rows: 8, Vectors: 3}
	}
	w.tile()
	w.turn()
	w.copyRows()
}

// writer emits the matrix multiplication kernels.
type writer struct {
	assembly.Writer
	assembly.Fields
	most   assembly.Size // the largest tile, which fills the registers
	paired bool          // operands are pairs of bfloat16
	double bool          // elements are float64
	mask   reg.Register  // mask for the last vector of a row
}

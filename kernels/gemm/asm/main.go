// Command asm generates the assembly for package gemm. The tile kernel is described once and emitted for AVX2 and
// AVX-512.
package main

import (
	"errors"
	"log"

	"github.com/mmcloughlin/avo/reg"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

func main() {
	if err := errors.Join(assembly.Write(generate()), assembly.Write(generateInt8())); err != nil {
		log.Fatal("asm: ", err)
	}
}

// generate returns the files of the package.
func generate() (assembly.Files, error) {
	w := &writer{Writer: assembly.New()}
	for _, width := range []int{assembly.AVX2, assembly.AVX512} {
		w.Width, w.most = width, assembly.Size{Rows: 6, Vectors: 2}
		if w.Wide() {
			w.most = assembly.Size{Rows: 8, Vectors: 3}
		}
		w.tile()
		w.turn()
		w.copyRows()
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

// writer emits the matrix multiplication kernels.
type writer struct {
	assembly.Writer
	assembly.Fields
	most   assembly.Size // the largest tile, which fills the registers
	paired bool          // operands are pairs of bfloat16
	mask   reg.Register  // mask for the last vector of a row
}

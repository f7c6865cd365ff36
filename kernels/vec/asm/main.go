// Command asm generates the assembly for package vec. Each kernel is described once, independent of the vector
// width, and emitted for AVX2 (32 bytes) and AVX-512 (64 bytes).
package main

import (
	"log"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

func main() {
	if err := assembly.Write(generate()); err != nil {
		log.Fatal("asm: ", err)
	}
}

// generate returns the generated files of package vec, with every kernel in an AVX2 and an AVX-512 version.
func generate() (assembly.Files, error) {
	w := newWriter()
	for _, width := range []int{assembly.AVX2, assembly.AVX512} {
		w.Width = width
		w.elementwise()
		w.gelu()
		w.geluGradient()
		w.scaled()
		w.sums()
		w.rows()
		w.norms()
		w.channels()
		w.dropout()
		w.chosen()
		w.comparisons()
		w.maxPool()
	}
	return w.Files("vec", "simd")
}

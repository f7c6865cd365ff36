// Command asm generates the assembly for package optim. Each kernel is described once, independent of the vector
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

// generate returns the files of the package.
func generate() (assembly.Files, error) {
	w := &writer{assembly.New()}
	for _, width := range []int{assembly.AVX2, assembly.AVX512} {
		w.Width = width
		w.sgd()
		w.momentum()
		w.adam()
		w.direction()
		w.adaptive()
		w.squares()
	}
	return w.Files("optim", "update")
}

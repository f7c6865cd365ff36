// Command fusedasm generates the AVX2 assembly of worker/internal/fused. It is under kernels so that it can import
// package assembly.
package main

import (
	"bytes"
	"log"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

func main() {
	if err := assembly.Write(generate()); err != nil {
		log.Fatal("fusedasm: ", err)
	}
}

// generate returns the files of the package.
func generate() (assembly.Files, error) {
	w := &writer{Writer: assembly.New()}
	w.Width = assembly.AVX2
	for _, w.bits = range []int{32, 64} {
		w.update("vanilla", w.vanilla)
		w.update("momentum", w.avoidingDenormals(w.momentum))
		w.update("rmsProp", w.avoidingDenormals(w.rmsProp))
		w.update("adam", w.avoidingDenormals(w.adam))
	}
	w.addWidened()
	w.finite()
	files, err := w.Files("fused", "simd")
	for name, text := range files {
		files[name] = bytes.Replace(text, []byte("./asm"), []byte("../../../kernels/internal/fusedasm"), 1)
	}
	return files, err
}

// Command asm generates the assembly for package conv. Each kernel is described once, independent of the vector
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
	w := &writer{Writer: assembly.New()}
	for _, s := range []set{
		{width: assembly.AVX2, tile: assembly.Size{Rows: 6, Vectors: 2}, filter: assembly.Size{Rows: 4, Vectors: 3}},
		{width: assembly.AVX512, tile: assembly.Size{Rows: 8, Vectors: 3}, filter: assembly.Size{Rows: 6, Vectors: 4}},
	} {
		w.set, w.Width = s, s.width
		w.image()
		w.gradient()
		w.transpose()
		w.sandwich("input", ofInput, false)
		w.sandwich("filter", ofFilter, false)
		w.sandwich("result", ofResult, true)
		w.sandwich("spread", transposed(ofResult), false)
		w.sandwich("gather", transposed(ofFilter), false)
	}
	return w.Files("conv", "tile")
}

// set holds the tile sizes that fill the register file at one vector width.
type set struct {
	width        int
	tile, filter assembly.Size
}

// writer emits functions whose only argument is a pointer to a struct.
type writer struct {
	assembly.Writer
	set
	assembly.Fields
}

// start begins emitting an assembly function whose only argument is a pointer to a struct. does is the function's
// doc comment, without its name.
func (w *writer) start(name, does string) {
	w.Begin(name, "func(t *byte)", does)
	w.Fields = w.Writer.Fields()
}

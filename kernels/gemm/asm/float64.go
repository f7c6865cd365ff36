package main

import (
	"path"

	"github.com/mmcloughlin/avo/operand"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

// dgemmDir is the directory of package dgemm, relative to that of package gemm.
const dgemmDir = "../../internal/ml/dgemm"

// generateFloat64 returns the files of package dgemm.
func generateFloat64() (assembly.Files, error) {
	w := &writer{Writer: assembly.New(), double: true}
	w.tileAndPacking(assembly.AVX2)
	w.tileAndPacking(assembly.AVX512)
	return w.Files("dgemm", path.Join(dgemmDir, "tile"))
}

// An element describes the type of a matrix's elements, and its arithmetic instructions. Loads, stores and masks
// are the same for both types: they treat a float64 as two 32-bit lanes.
type element struct {
	name                             string
	bytes                            int
	broadcast, multiply, multiplyAdd func(...operand.Op)
}

func (w *writer) element() element {
	if w.double {
		return element{"float64", 8, w.VBROADCASTSD, w.VMULPD, w.VFMADD231PD}
	}
	return element{"float32", 4, w.VBROADCASTSS, w.VMULPS, w.VFMADD231PS}
}

// Package blas makes gorgonia multiply matrices with gorun's kernels.
package blas

import (
	"sync"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"gonum.org/v1/gonum/blas/gonum"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var installOnce sync.Once

// Install makes gorgonia and its tensor package use gorun's matrix multiplication, unless the program has selected
// another BLAS with G.Use or tensor.Use. Only the first call has an effect, so a later selection stays too.
//
// Several goroutines may call Install at once. gorgonia reads its BLAS without a lock, so call Install before running
// a graph.
func Install() { installOnce.Do(replaceDefault) }

// replaceDefault checks both packages, because G.WhichBLAS does not reflect tensor.Use, and G.Use overrides it.
func replaceDefault() {
	if isDefault(G.WhichBLAS()) && isDefault(tensor.WhichBLAS()) && gemm.Accelerated() {
		G.Use(fastBLAS{})
	}
}

func isDefault(b tensor.BLAS) bool {
	_, ok := b.(gonum.Implementation)
	return ok
}

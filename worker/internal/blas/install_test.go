package blas

import (
	"testing"

	"gonum.org/v1/gonum/blas/gonum"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/kernels/gemm"
)

func TestOnlyDefaultBLASIsReplaced(t *testing.T) {
	if !gemm.Accelerated() {
		t.Skip("needs AVX2")
	}
	type custom struct{ gonum.Implementation }
	defer G.Use(G.WhichBLAS())
	for name, test := range map[string]struct {
		choose func()
		want   tensor.BLAS
	}{
		"default":    {func() {}, fastBLAS{}},
		"G.Use":      {func() { G.Use(custom{}) }, custom{}},
		"tensor.Use": {func() { tensor.Use(custom{}) }, custom{}},
	} {
		G.Use(gonum.Implementation{})
		test.choose()
		replaceDefault()
		if got := tensor.WhichBLAS(); got != test.want {
			t.Errorf("%s: the BLAS is %T, want %T", name, got, test.want)
		}
	}
}

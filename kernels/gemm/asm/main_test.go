package main

import (
	"testing"

	"github.com/gorun-ml/gorun/kernels/internal/assembly"
)

func TestGeneratedFilesAreCurrent(t *testing.T) {
	for _, generate := range []func() (assembly.Files, error){generate, generateInt8, generateFloat64} {
		files, err := generate()
		if err == nil {
			err = files.Stale("..")
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// Package safetensors reads datasets from safetensors files (https://huggingface.co/docs/safetensors), including
// files that gorun has written. Each tensor can serve as a column, with its first dimension indexing the samples.
// Files are memory-mapped.
package safetensors

import (
	"fmt"
	"maps"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

var kinds = map[kernels.Type]data.Kind{
	kernels.Float32: data.Float32, kernels.Float64: data.Float64, kernels.Float16: data.Float16, kernels.BFloat16: data.BFloat16,
	kernels.Int8: data.Int8, kernels.Int32: data.Int32, kernels.Int64: data.Int64, kernels.Uint8: data.Uint8,
}

// A File is an open safetensors file.
type File struct {
	file   *mapped.File
	places map[string]checkpoint.Place
}

// Open memory-maps a safetensors file and reads its header.
func Open(path string) (*File, error) {
	f, err := mapped.Open(path)
	if err != nil {
		return nil, err
	}
	places, err := open(f)
	if err != nil {
		return nil, f.Fail(err)
	}
	s := &File{file: f, places: map[string]checkpoint.Place{}}
	for _, p := range places {
		s.places[p.Name] = p
	}
	return s, nil
}

func open(f *mapped.File) (places []checkpoint.Place, err error) {
	defer f.Guard(debug.SetPanicOnFault(true), &err)
	return checkpoint.Places(f.Bytes)
}

// Names returns the sorted names of the tensors.
func (f *File) Names() []string { return slices.Sorted(maps.Keys(f.places)) }

// Tensor returns the named tensor.
func (f *File) Tensor(name string) (*data.Array, error) {
	p, ok := f.places[name]
	if !ok {
		return nil, fmt.Errorf("data file %s: has no tensor %q, only %q", f.file.Path, name, f.Names())
	}
	if _, err := data.Bytes(kinds[p.Type], p.Shape); err != nil {
		return nil, fmt.Errorf("data file %s: tensor %q: %w", f.file.Path, name, err)
	}
	return &data.Array{
		Name: fmt.Sprintf("data file %s: tensor %q", f.file.Path, name), File: f.file,
		Kind: kinds[p.Type], Shape: p.Shape, Bytes: f.file.Bytes[p.Begin:p.End:p.End],
	}, nil
}

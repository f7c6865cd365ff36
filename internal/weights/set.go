// Package weights reads and writes a model's tensors as transformers keeps them: in one
// safetensors file, or in several with an index. Files are mapped read-only, so that the ranks
// of a host share one copy. Pickles are never read, because reading one runs its code.
package weights

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// Set is tensors by their names. Any number of goroutines may read it.
type Set struct {
	tensors map[string]tensor
	sources []*file // the model's own files, sorted by name
	owned   []*file // those that Close closes
}

// tensor is a tensor, and where it lies.
type tensor struct {
	checkpoint.Tensor
	file  *file // nil for a converted one in memory
	begin int64
}

// file is mapped for those who compute. Hashing and converting read it by its descriptor,
// so that its pages don't count as this process's memory.
type file struct {
	*os.File
	info   fs.FileInfo
	mapped *mapped.File
	places []checkpoint.Place
}

// Open opens one safetensors file, or a folder that has model.safetensors, an index of several
// files, or adapter_model.safetensors. The tensors are as they are stored, and may be unaligned.
func Open(path string) (*Set, error) {
	paths, index, err := locate(path)
	if err != nil {
		return nil, err
	}
	s := &Set{tensors: map[string]tensor{}}
	if err := s.read(paths, index); err != nil {
		s.Close()
		return nil, err
	}
	s.sources = s.owned
	return s, nil
}

func (s *Set) read(paths []string, index map[string]string) error {
	for _, path := range paths {
		f, err := openFile(path)
		if err != nil {
			return err
		}
		s.owned = append(s.owned, f)
		for _, p := range f.places {
			// Where two files have a name, the index decides.
			if want, listed := index[p.Name]; !listed || want == path {
				s.tensors[p.Name] = f.tensor(p)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(index)) {
		if _, ok := s.tensors[name]; !ok {
			return fmt.Errorf("%s lacks the tensor %q, which %s promises: download the model again", index[name], name, IndexFile)
		}
	}
	return nil
}

func openFile(path string) (*file, error) {
	// Mapping comes first, because it refuses what is not a regular file.
	m, err := mapped.Open(path)
	if err != nil {
		return nil, fmt.Errorf("weights %s: %w", path, errors.Unwrap(err))
	}
	f := &file{mapped: m}
	if f.places, err = checkpoint.Places(m.Bytes); err != nil {
		err = explain(path, m.Bytes, err)
	} else if f.File, err = os.Open(path); err == nil {
		f.info, err = f.Stat()
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// explain says what a file is that is no safetensors file.
func explain(path string, content []byte, err error) error {
	begins := func(s string) bool { return bytes.HasPrefix(content, []byte(s)) }
	header := len(content) > 8 && content[8] == '{'
	switch {
	case begins("version https://git-lfs"):
		return fmt.Errorf("%s is a Git LFS pointer, not the weights: run `git lfs pull` in its folder", path)
	case !header && (begins("PK\x03\x04") || begins("\x80\x02")):
		return pickleError(path)
	case !header && len(content) > 8:
		return fmt.Errorf("%s is not a safetensors file: name one, or a model's folder", path)
	case strings.Contains(err.Error(), "unknown dtype"):
		return fmt.Errorf("%s: %w: use a model whose weights are float32, float16 or bfloat16", path, err)
	}
	return fmt.Errorf("%s is cut off or damaged (%w): download or copy it again", path, err)
}

func (f *file) tensor(p checkpoint.Place) tensor {
	data := kernels.Vector{Type: p.Type, Bytes: f.mapped.Bytes[p.Begin:p.End:p.End]}
	return tensor{checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: data}, f, int64(p.Begin)}
}

func (f *file) close() error {
	if f.File != nil {
		f.Close()
	}
	return f.mapped.Close()
}

// Names are those of the tensors, sorted.
func (s *Set) Names() []string { return slices.Sorted(maps.Keys(s.tensors)) }

// Tensor is the tensor of a name. Its data must not be written, and lasts until Close.
func (s *Set) Tensor(name string) (checkpoint.Tensor, bool) {
	t, ok := s.tensors[name]
	return t.Tensor, ok
}

// Read copies a tensor of any floating-point type. Its pages don't stay in this process's memory beside the copy.
func (s *Set) Read(name string, to []float32) {
	t := s.tensors[name]
	kernels.Convert(kernels.Of(to), t.Data)
	if t.file != nil {
		t.file.mapped.Forget(int(t.begin), int(t.begin)+len(t.Data.Bytes))
	}
}

// Close unmaps the files. A set that As returned needs its origin open, and is closed apart.
func (s *Set) Close() error {
	var err error
	for _, f := range s.owned {
		err = errors.Join(err, f.close())
	}
	s.owned, s.tensors = nil, nil
	return err
}

// Package weights reads and writes model weights in the layout of transformers: one safetensors file, or several
// with an index. Files are mapped read-only, so the ranks of a host share one copy. A server copies them into a
// Snapshot instead. Pickle files are never read, because loading one can execute code.
package weights

import (
	"bytes"
	"cmp"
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

// A Set holds a model's weights as named tensors, which are memory-mapped from safetensors files. It is safe for
// concurrent reads.
type Set struct {
	tensors map[string]tensor
	sources []*file // the model's own files, sorted by name
	owned   []*file // the files that Close closes
}

// tensor is a tensor and its location in a file.
type tensor struct {
	checkpoint.Tensor
	file  *file // nil for a converted tensor in memory
	begin int64
}

// file is a weights file, which is mapped for computation. Hashing and conversion read through the file descriptor
// instead, so that the pages don't count toward this process's resident memory.
type file struct {
	*os.File
	info   fs.FileInfo
	mapped *mapped.File
	places []checkpoint.Place
}

// Open opens a safetensors file, or a directory that contains model.safetensors, an index of several files, or
// adapter_model.safetensors. The tensors keep their stored types, and may be unaligned.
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
			// If two files contain the same tensor, the index decides which one is used.
			if want, listed := index[p.Name]; !listed || want == path {
				s.tensors[p.Name] = f.tensor(p)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(index)) {
		if _, ok := s.tensors[name]; !ok {
			return fmt.Errorf("%s lacks the tensor %q, which %s lists: download the model again", index[name], name, IndexFile)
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

// explain returns a helpful error for a file that is not valid safetensors.
func explain(path string, content []byte, err error) error {
	begins := func(s string) bool { return bytes.HasPrefix(content, []byte(s)) }
	header := len(content) > 8 && content[8] == '{'
	switch {
	case begins("version https://git-lfs"):
		return fmt.Errorf("%s is a Git LFS pointer, not the weights: run `git lfs pull` in its directory", path)
	case !header && (begins("PK\x03\x04") || begins("\x80\x02")):
		return pickleError(path)
	case !header && len(content) > 8:
		return fmt.Errorf("%s is not a safetensors file: specify a safetensors file or a model directory", path)
	case strings.Contains(err.Error(), "unknown dtype"):
		return fmt.Errorf("%s: %w: use a model whose weights are float32, float16 or bfloat16", path, err)
	}
	return fmt.Errorf("%s is truncated or damaged (%w): download or copy it again", path, err)
}

func (f *file) tensor(p checkpoint.Place) tensor {
	data := kernels.Vector{Type: p.Type, Bytes: f.mapped.Bytes[p.Begin:p.End:p.End]}
	return tensor{checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: data}, f, int64(p.Begin)}
}

// checkUnchanged returns an error if the file was written after it was opened. Renaming or removing it is harmless.
func (f *file) checkUnchanged() error {
	now, err := f.Stat()
	if err == nil && (now.Size() != f.info.Size() || !now.ModTime().Equal(f.info.ModTime())) {
		err = fmt.Errorf("%s changed while the model was loading: try again when the file is complete", f.Name())
	}
	return err
}

func (f *file) close() error {
	if f.File != nil {
		f.Close()
	}
	return f.mapped.Close()
}

// Names returns the sorted names of the tensors.
func (s *Set) Names() []string { return slices.Sorted(maps.Keys(s.tensors)) }

// Tensor returns the named tensor. Its data is read-only, and valid until Close.
func (s *Set) Tensor(name string) (checkpoint.Tensor, bool) {
	t, ok := s.tensors[name]
	return t.Tensor, ok
}

// Read converts the named floating-point tensor to float32 and stores it in the given slice. It then releases the
// tensor's mapped pages from this process's resident memory.
func (s *Set) Read(name string, to []float32) {
	t := s.tensors[name]
	kernels.Convert(kernels.Of(to), t.Data)
	if t.file != nil {
		t.file.mapped.Forget(int(t.begin), int(t.begin)+len(t.Data.Bytes))
	}
}

// Equal reports whether two named tensors have the same type and values.
func (s *Set) Equal(a, b string) (bool, error) {
	x, y := s.tensors[a], s.tensors[b]
	size := len(x.Data.Bytes)
	if x.Data.Type != y.Data.Type || size != len(y.Data.Bytes) {
		return false, nil
	}
	left, right := make([]byte, piece), make([]byte, piece)
	for at := 0; at < size; at += piece {
		n := min(piece, size-at)
		_, errLeft := x.reader().ReadAt(left[:n], int64(at))
		_, errRight := y.reader().ReadAt(right[:n], int64(at))
		if err := cmp.Or(errLeft, errRight); err != nil || !bytes.Equal(left[:n], right[:n]) {
			return false, err
		}
	}
	return true, nil
}

// Close unmaps the files. A set returned by As must be closed separately, and needs the original set to stay open
// while it is in use.
func (s *Set) Close() error {
	var err error
	for _, f := range s.owned {
		err = errors.Join(err, f.close())
	}
	s.owned, s.tensors = nil, nil
	return err
}

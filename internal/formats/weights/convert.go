package weights

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

const (
	// smallCopy is the size up to which converted tensors stay in each rank's memory instead of a cache file.
	smallCopy = 1 << 20
	// evictAfter is how long a cached file of converted weights may go unused. After that, it is removed the next
	// time another such file is written.
	evictAfter = 30 * 24 * time.Hour
	// lockTimeout is how long to wait for another process that is converting or writing weights.
	lockTimeout = 30 * time.Minute
)

// As returns the set with its matrices in type t, which must be Float32 or BFloat16, and all other floating-point
// tensors in float32. A matrix is a two-dimensional tensor whose last dimension is even. The floating-point tensors
// are aligned for float32. Integer tensors are unchanged.
//
// Tensors that already have the right type and alignment stay mapped from their file. The rest are written once to
// a file in cacheDir, which all ranks of a host map. An empty cacheDir means gorun/weights in the user's cache
// directory.
func (s *Set) As(t kernels.Type, cacheDir string) (*Set, error) {
	if t != kernels.Float32 && t != kernels.BFloat16 {
		return nil, fmt.Errorf("weights can be float32 or bfloat16, not %s", t)
	}
	out := &Set{tensors: maps.Clone(s.tensors), sources: s.sources}
	var (
		changed []pending
		size    int64
	)
	for _, name := range s.Names() {
		x := s.tensors[name]
		want := x.typeAs(t)
		if isFloat(x.Data.Type) && (x.Data.Type != want || x.begin%4 != 0) {
			p := pending{checkpoint.Place{Name: name, Type: want, Shape: x.Shape}, x.convert(want)}
			changed, size = append(changed, p), size+p.bytes()
		}
	}
	if size <= smallCopy {
		return out, out.hold(changed)
	}
	if cacheDir == "" {
		cacheDir = defaultCache()
	}
	digest, err := s.Digest()
	if err != nil {
		return nil, err
	}
	f, err := cached(filepath.Join(cacheDir, digest+"."+t.String()+".safetensors"), changed, size)
	if err != nil {
		return nil, fmt.Errorf("caching the weights as %s: %w: free some space, or set XDG_CACHE_HOME to another directory", t, err)
	}
	out.owned = []*file{f}
	for _, p := range f.places {
		out.tensors[p.Name] = f.tensor(p)
	}
	return out, nil
}

// typeAs returns t if the tensor is a matrix, and float32 otherwise.
func (x tensor) typeAs(t kernels.Type) kernels.Type {
	if len(x.Shape) == 2 && x.Shape[1]%2 == 0 {
		return t
	}
	return kernels.Float32
}

// reader returns a reader of the tensor's bytes that doesn't touch the mapping.
func (x tensor) reader() io.ReaderAt {
	if x.file == nil {
		return bytes.NewReader(x.Data.Bytes)
	}
	return io.NewSectionReader(x.file, x.begin, int64(len(x.Data.Bytes)))
}

// convert returns a function that writes the tensor in another type. The function fails if the tensor's file has
// changed, because the result could then mix two models.
func (x tensor) convert(to kernels.Type) func(*encoder) error {
	return func(e *encoder) error {
		err := e.copy(to, x.Data.Type, x.reader(), x.Data.Len())
		if x.file != nil {
			err = cmp.Or(x.file.checkUnchanged(), err)
		}
		return err
	}
}

// hold writes the data of the given tensors to newly allocated memory instead of a cache file, and adds the tensors
// to s.
func (s *Set) hold(tensors []pending) error {
	var e encoder
	for _, p := range tensors {
		data := alignedBytes(int(p.bytes()))
		e.w = bytes.NewBuffer(data[:0])
		if err := p.write(&e); err != nil {
			return err
		}
		s.tensors[p.Name] = tensor{Tensor: checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: kernels.Vector{Type: p.Type, Bytes: data}}}
	}
	return nil
}

// cached opens the cache file of converted tensors at path. It first writes the file, unless another process
// already has. size is the total size of the tensors in bytes.
func cached(path string, tensors []pending, size int64) (*file, error) {
	if f := openCopy(path, tensors); f != nil {
		return f, nil
	}
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), lockTimeout, fmt.Errorf("another process has locked %s for %v", dir, lockTimeout))
	defer cancel()
	unlock, err := disk.Lock(ctx, dir, nil)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if f := openCopy(path, tensors); f != nil {
		return f, nil
	}
	evict(dir)
	if err := disk.Room(dir, size); err != nil {
		return nil, err
	}
	if err := atomicfile.Write(path, atomicfile.Options{}, encode(tensors)); err != nil {
		return nil, err
	}
	return openFile(path)
}

// openCopy opens a cache file of converted tensors. It returns nil unless the file is complete and holds exactly
// the given tensors.
func openCopy(path string, tensors []pending) *file {
	f, err := openFile(path)
	if err != nil {
		return nil
	}
	if !slices.EqualFunc(f.places, inFileOrder(tensors), func(a checkpoint.Place, b pending) bool {
		return a.Name == b.Name && a.Type == b.Type && slices.Equal(a.Shape, b.Shape)
	}) {
		f.close()
		return nil
	}
	if now := time.Now(); now.Sub(f.info.ModTime()) > time.Hour {
		_ = os.Chtimes(path, now, now) // a read-only cache evicts nothing, so failure is harmless
	}
	return f
}

// evict removes temporary files from the cache directory, and files of converted weights that have gone unused for
// evictAfter. A process that has mapped a removed file can still read it.
func evict(dir string) {
	atomicfile.Sweep(dir, "")
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		digest, _, _ := strings.Cut(e.Name(), ".")
		ours := isDigest(digest) && strings.HasSuffix(e.Name(), ".safetensors")
		if info, err := e.Info(); ours && err == nil && time.Since(info.ModTime()) > evictAfter {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

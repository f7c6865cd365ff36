package weights

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// shardBytes is the size limit of one file, unless a single tensor is larger.
const shardBytes = 5e9

// A Source is a tensor to be written. Its data is requested only when it is written, so writing needs no second
// copy of the model in memory.
type Source struct {
	Name  string
	Shape []int
	Type  kernels.Type // the stored type; floating-point data of another type is converted
	// Data returns the tensor's elements, and is called once. The result needs to stay valid only until Data is
	// called on another Source, so sources may share a buffer.
	Data func() (kernels.Vector, error)
}

// From returns a Source for a tensor that is in memory.
func From(t checkpoint.Tensor) Source {
	return Source{t.Name, t.Shape, t.Data.Type, func() (kernels.Vector, error) { return t.Data, nil }}
}

// Write writes a model to dir, which it creates if necessary. It writes ModelFile or, above 5 GB, several files
// with an index. Existing weights stay in place until all new files are on disk, and a reader never sees a mix of
// old and new. The sources may be mapped from the files that are being replaced.
func Write(dir string, tensors []Source) error { return write(dir, ModelFile, tensors, shardBytes) }

// WriteAdapters is like Write, for PEFT's AdapterFile, which is always a single file.
func WriteAdapters(dir string, tensors []Source) error {
	return write(dir, AdapterFile, tensors, 1<<62)
}

func write(dir, name string, tensors []Source, limit int64) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("writing weights to %s: %w", dir, err)
		}
	}()
	shards, size, err := split(tensors, limit)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), lockTimeout, fmt.Errorf("another process has locked it for %v", lockTimeout))
	defer cancel()
	unlock, err := disk.Lock(ctx, dir, nil)
	if err != nil {
		return err
	}
	defer unlock()
	atomicfile.Sweep(dir, "model")
	atomicfile.Sweep(dir, AdapterFile)
	if err := disk.Room(dir, size); err != nil {
		return err
	}
	if name == AdapterFile {
		return atomicfile.Write(filepath.Join(dir, name), atomicfile.Options{}, encode(shards[0]))
	}
	old, _ := Shards(dir) // none, if there is no index
	stale := map[string]bool{ModelFile: true, IndexFile: true}
	for _, name := range old {
		stale[name] = true
	}
	parts := outputFiles(shards, size)
	if err := publish(dir, parts); err != nil {
		return err
	}
	for _, p := range parts {
		delete(stale, p.name)
	}
	for name := range stale {
		err = errors.Join(err, remove(filepath.Join(dir, name)))
	}
	return err
}

// split distributes the tensors over files of at most limit bytes.
func split(tensors []Source, limit int64) (shards [][]pending, size int64, err error) {
	shards = [][]pending{nil}
	seen := map[string]bool{}
	var filled int64
	for _, t := range tensors {
		if seen[t.Name] {
			return nil, 0, fmt.Errorf("the name %q occurs twice", t.Name)
		}
		seen[t.Name] = true
		p := t.pending()
		if filled > 0 && filled+p.bytes() > limit {
			shards, filled = append(shards, nil), 0
		}
		shards[len(shards)-1] = append(shards[len(shards)-1], p)
		filled, size = filled+p.bytes(), size+p.bytes()
	}
	return shards, size, nil
}

func (t Source) pending() pending {
	p := pending{Place: checkpoint.Place{Name: t.Name, Type: t.Type, Shape: t.Shape}}
	p.write = func(e *encoder) error {
		v, err := t.Data()
		switch {
		case err != nil:
			return err
		case v.Type != t.Type && !(isFloat(v.Type) && isFloat(t.Type)):
			return fmt.Errorf("%s can't be written as %s", v.Type, t.Type)
		case v.Len() != p.elements():
			return fmt.Errorf("%d elements for the shape %v", v.Len(), t.Shape)
		}
		return e.copy(t.Type, v.Type, bytes.NewReader(v.Bytes), v.Len())
	}
	return p
}

// An outputFile is a safetensors file or index that is about to be written: its name, and a function that writes
// its contents.
type outputFile struct {
	name string
	fill func(io.Writer) error
}

// outputFiles returns the files to write for a model: a single safetensors file, or the shards followed by their
// index. The last is the file that readers look for first.
func outputFiles(shards [][]pending, size int64) []outputFile {
	if len(shards) == 1 {
		return []outputFile{{ModelFile, encode(shards[0])}}
	}
	var parts []outputFile
	x := index{Metadata: map[string]any{"total_size": size}, Files: map[string]string{}}
	for i, shard := range shards {
		name := fmt.Sprintf("model-%05d-of-%05d.safetensors", i+1, len(shards))
		parts = append(parts, outputFile{name, encode(shard)})
		for _, p := range shard {
			x.Files[p.Name] = name
		}
	}
	return append(parts, outputFile{IndexFile, func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(x)
	}})
}

// publish writes all files under temporary names, and then renames them.
func publish(dir string, parts []outputFile) error {
	defer atomicfile.Sweep(dir, "model")
	files := make([]*atomicfile.File, len(parts))
	for i, p := range parts {
		f, err := atomicfile.Create(dir, atomicfile.Options{TempPrefix: atomicfile.TempPrefix(p.name)})
		if err != nil {
			return err
		}
		defer f.Discard()
		if err := p.fill(f); err != nil {
			return err
		}
		if err := f.Seal(); err != nil {
			return err
		}
		files[i] = f
	}
	if len(parts) > 1 { // an old index would list old and new shards while they are renamed
		if err := remove(filepath.Join(dir, IndexFile)); err != nil {
			return err
		}
	}
	for i, p := range parts {
		if err := files[i].Commit(filepath.Join(dir, p.name)); err != nil {
			return err
		}
	}
	return nil
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

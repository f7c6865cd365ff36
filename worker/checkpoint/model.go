package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/kernels"
)

// model is one safetensors file, ready to be written.
type model struct {
	header []byte
	data   []kernels.Vector // in the file's order
	bytes  int64
}

func newModel(tensors []Tensor, metadata map[string]string) (model, error) {
	entries, err := layout(tensors)
	if err != nil {
		return model{}, err
	}
	header, err := encodeHeader(entries, metadata)
	if err != nil {
		return model{}, err
	}
	m := model{header: header, bytes: int64(len(header))}
	for _, i := range dataOrder(entries) {
		m.data = append(m.data, tensors[i].Data)
		m.bytes += int64(len(tensors[i].Data.Bytes))
	}
	return m, nil
}

func (m model) blob() (blob, error) {
	pieces := [][]byte{m.header}
	for _, d := range m.data {
		pieces = append(pieces, d.Bytes)
	}
	return newBlob(context.Background(), pieces...)
}

// decodeModel reads a safetensors file of size bytes from r, and returns its tensors and metadata. Its allocations
// are bounded by size.
func decodeModel(r io.Reader, size int64) ([]Tensor, map[string]string, error) {
	entries, metadata, err := readHeader(r, size)
	if err != nil {
		return nil, nil, err
	}
	tensors := make([]Tensor, len(entries))
	for _, i := range dataOrder(entries) {
		e := entries[i]
		data := aligned(e.end - e.begin)
		if _, err := io.ReadFull(r, data); err != nil {
			return nil, nil, fmt.Errorf("tensor %q: %w", e.name, err)
		}
		tensors[i] = Tensor{Name: e.name, Shape: e.shape, Data: kernels.Vector{Type: e.kind, Bytes: data}}
	}
	return tensors, metadata, nil
}

// readHeader reads the header of a file of size bytes, and leaves r at the first tensor.
func readHeader(r io.Reader, size int64) ([]entry, map[string]string, error) {
	var prefix [8]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, nil, fmt.Errorf("%d bytes are too few for a safetensors file: %w", size, err)
	}
	n, err := headerBytes(prefix[:], size)
	if err != nil {
		return nil, nil, err
	}
	header := make([]byte, n)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, nil, err
	}
	return decodeHeader(header, size-8-int64(n))
}

// aligned allocates memory that is aligned for any element type.
func aligned(bytes int64) []byte {
	return kernels.Of(make([]int64, (bytes+7)/8)).Bytes[:bytes:bytes]
}

// WriteModel atomically writes a standard safetensors file, replacing any existing file at path.
func WriteModel(path string, tensors []Tensor, metadata map[string]string) error {
	return writeModel(osDisk{}, path, tensors, metadata)
}

func writeModel(d disk, path string, tensors []Tensor, metadata map[string]string) (err error) {
	if err := location.CheckFile(path); err != nil {
		return fmt.Errorf("model %w", err)
	}
	m, err := newModel(tensors, metadata)
	if err != nil {
		return fmt.Errorf("model %s: %w", path, err)
	}
	defer func() {
		if err != nil {
			err = &IOError{What: "model " + path, Bytes: m.bytes, Err: err}
		}
	}()
	f := &folder{disk: d, dir: filepath.Dir(path)}
	f.sweep(context.Background(), func(object) bool { return false })
	defer f.close()
	b, err := m.blob()
	if err != nil {
		return err
	}
	return f.put(context.Background(), filepath.Base(path), b)
}

// ReadModel reads a safetensors file. It returns the tensors in header order, and the metadata.
func ReadModel(path string) ([]Tensor, map[string]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, &IOError{What: "model", Err: err}
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, &IOError{What: "model", Err: err}
	}
	tensors, metadata, err := decodeModel(f, info.Size())
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return nil, nil, &IOError{What: "model", Err: err}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("model %s: %w: %w", path, err, ErrDamaged)
	}
	return tensors, metadata, nil
}

package checkpoint

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
)

// A Place is the location of a tensor in a safetensors file. Its data is the bytes [Begin, End).
type Place struct {
	Name       string
	Type       kernels.Type
	Shape      []int
	Begin, End int
}

// Places returns the locations of the tensors in a safetensors file, in header order, without copying their data.
// It verifies that every byte after the header belongs to exactly one tensor.
func Places(file []byte) ([]Place, error) {
	n, err := headerBytes(file, int64(len(file)))
	if err != nil {
		return nil, err
	}
	entries, _, err := decodeHeader(file[8:8+n], int64(len(file)-8-n))
	if err != nil {
		return nil, err
	}
	places := make([]Place, len(entries))
	for i, e := range entries {
		places[i] = Place{Name: e.name, Type: e.kind, Shape: e.shape, Begin: 8 + n + int(e.begin), End: 8 + n + int(e.end)}
	}
	return places, nil
}

// headerBytes decodes the header length from the first 8 bytes of a file of size bytes.
func headerBytes(begin []byte, size int64) (int, error) {
	if len(begin) < 8 {
		return 0, fmt.Errorf("%d bytes are too few for a safetensors file", size)
	}
	n := binary.LittleEndian.Uint64(begin)
	if n > maxHeader || int64(n) > size-8 {
		return 0, fmt.Errorf("a header of %d bytes in a file of %d", n, size)
	}
	return int(n), nil
}

// Header returns the header of a safetensors file whose tensors follow in the order of places. It is for writers
// that hold one tensor at a time. Begin and End are ignored. The header's length is a multiple of 64 bytes, so that
// the first tensor is aligned to a cache line.
func Header(places []Place, metadata map[string]string) ([]byte, error) {
	entries := make([]entry, len(places))
	var at int64
	for i, p := range places {
		size, err := sizeOf(p.Type, p.Shape)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", p.Name, err)
		}
		entries[i] = entry{name: p.Name, kind: p.Type, shape: p.Shape, begin: at, end: at + size}
		at += size
	}
	header, err := encodeHeader(entries, metadata)
	if err != nil {
		return nil, err
	}
	header = append(header, bytes.Repeat([]byte{' '}, -len(header)&63)...)
	binary.LittleEndian.PutUint64(header, uint64(len(header)-8))
	// Validate the names by decoding the result.
	if _, _, err := decodeHeader(header[8:], at); err != nil {
		return nil, err
	}
	return header, nil
}

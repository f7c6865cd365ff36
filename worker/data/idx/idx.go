// Package idx reads the IDX format, which MNIST and similar datasets use. A file consists of a header with the
// element type and shape, followed by the elements in big-endian order.
//
//	offset  bytes  what
//	0       2      zero
//	2       1      element type: 8 uint8, 9 int8, 11 int16, 12 int32, 13 float32, 14 float64
//	3       1      number of dimensions d
//	4       4·d    the dimensions
//	4+4·d   …      the elements, last dimension fastest
//
// Files that end in .gz or start with the gzip magic number are decompressed. A corrupt file causes a one-line
// error that names it. The reader never allocates more than the file contains, regardless of the header.
package idx

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"strings"

	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// kinds maps the header's type codes to element types.
var kinds = map[byte]data.Kind{8: data.Uint8, 9: data.Int8, 11: data.Int16, 12: data.Int32, 13: data.Float32, 14: data.Float64}

// Open memory-maps an IDX file, or decompresses it into memory if it is compressed. If digest is not empty, it is
// the expected hexadecimal SHA-256 checksum of the file as stored, before decompression.
func Open(path, digest string) (*data.Array, error) {
	f, err := mapped.Open(path)
	if err != nil {
		return nil, err
	}
	a, err := open(f, digest)
	if err != nil {
		return nil, f.Fail(err)
	}
	a.Name = "data file " + path
	if a.File == nil {
		err = f.Close() // the data was decompressed into memory
	}
	return a, err
}

func open(f *mapped.File, digest string) (a *data.Array, err error) {
	defer f.Guard(debug.SetPanicOnFault(true), &err)
	raw := f.Bytes
	if digest != "" {
		if sum := sha256.Sum256(raw); !strings.EqualFold(digest, hex.EncodeToString(sum[:])) {
			return nil, fmt.Errorf("SHA-256 is %x, want %s: the file is corrupt or is a different file", sum, digest)
		}
	}
	if bytes.HasPrefix(raw, []byte{0x1f, 0x8b}) || strings.HasSuffix(f.Path, ".gz") {
		packed, err := gzip.NewReader(bytes.NewReader(raw))
		if err != nil {
			return nil, gzipError(err)
		}
		return Read(packed)
	}
	in := bytes.NewReader(raw)
	a, want, err := header(in)
	if err != nil {
		return nil, err
	}
	a.File, a.Bytes = f, raw[len(raw)-in.Len():] // not copied, because the other ranks wait for a restarting rank
	return a, checkSize(a, int64(len(a.Bytes)), want)
}

// Read reads an IDX array from r. Any data after the array is an error.
func Read(r io.Reader) (*data.Array, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	a, want, err := header(in)
	if err != nil {
		return nil, err
	}
	// The header isn't trusted, so the buffer grows only as data arrives.
	var numbers bytes.Buffer
	n, err := io.Copy(&numbers, io.LimitReader(in, want))
	if err != nil {
		return nil, gzipError(err)
	}
	if n < want {
		return nil, checkSize(a, n, want)
	}
	// Reading to the end also makes gzip verify its CRC.
	extra, err := io.Copy(io.Discard, in)
	if err != nil {
		return nil, gzipError(err)
	}
	a.Bytes = numbers.Bytes()
	return a, checkSize(a, want+extra, want)
}

// header reads the header, and returns the expected size of the elements in bytes.
func header(in io.Reader) (a *data.Array, want int64, err error) {
	var magic [4]byte
	if n, err := io.ReadFull(in, magic[:]); err != nil {
		return nil, 0, short(err, "the header has %d bytes, want at least 4", n)
	}
	kind, known := kinds[magic[2]]
	dims := int(magic[3])
	if magic[0] != 0 || magic[1] != 0 || !known || dims == 0 {
		return nil, 0, fmt.Errorf("is not an IDX file: it starts with %x", magic)
	}
	shape := make([]byte, 4*dims)
	if n, err := io.ReadFull(in, shape); err != nil {
		return nil, 0, short(err, "the header has %d bytes, want %d for %d dimensions", 4+n, 4+len(shape), dims)
	}
	a = &data.Array{Kind: kind, BigEndian: true}
	for i := range dims {
		a.Shape = append(a.Shape, int(binary.BigEndian.Uint32(shape[4*i:])))
	}
	bytes, err := data.Bytes(kind, a.Shape)
	return a, int64(bytes), err
}

// checkSize returns an error unless the number of bytes after the header, n, equals want.
func checkSize(a *data.Array, n, want int64) error {
	switch {
	case n < want:
		return fmt.Errorf("is truncated: %d bytes after the header, want %d for %v %v", n, want, a.Shape, a.Kind)
	case n > want:
		return fmt.Errorf("has %d bytes after the header, want %d for %v %v", n, want, a.Shape, a.Kind)
	}
	return nil
}

// short returns a truncation error if err is an EOF, and a decompression error otherwise.
func short(err error, format string, args ...any) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return fmt.Errorf("is truncated: "+format, args...)
	}
	return gzipError(err)
}

func gzipError(err error) error {
	switch {
	case errors.Is(err, gzip.ErrChecksum):
		return errors.New("gzip: the checksum is wrong: the file is corrupt")
	case errors.Is(err, gzip.ErrHeader):
		return errors.New("gzip: the file has no valid gzip header")
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return errors.New("gzip: the file is truncated")
	}
	return fmt.Errorf("gzip: %w", err)
}

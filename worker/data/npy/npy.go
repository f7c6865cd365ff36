// Package npy reads NumPy's .npy files, as written by numpy.save. A file consists of a header with the element
// type, order and shape, followed by the elements. Files are memory-mapped.
//
//	offset  bytes  what
//	0       6      0x93 "NUMPY"
//	6       2      version: 1.0, 2.0 or 3.0
//	8       2      length n of what follows (4 bytes from version 2.0 on)
//	10      n      a Python dictionary: {'descr': '<f4', 'fortran_order': False, 'shape': (3, 4), }
//	10+n    …      the elements
//
// In an array in Fortran (column-major) order, a sample's elements are not contiguous. Such an array is read into
// memory once and converted to row-major order.
package npy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

const magic = "\x93NUMPY"

// These patterns extract the three entries of the Python dictionary in an .npy header.
var (
	descr = regexp.MustCompile(`'descr'\s*:\s*'([^']*)'`)
	order = regexp.MustCompile(`'fortran_order'\s*:\s*(True|False)`)
	shape = regexp.MustCompile(`'shape'\s*:\s*\(([0-9, ]*)\)`)
)

var kinds = map[string]data.Kind{
	"b1": data.Uint8, "u1": data.Uint8, "i1": data.Int8, "u2": data.Uint16, "i2": data.Int16, "u4": data.Uint32, "i4": data.Int32,
	"u8": data.Uint64, "i8": data.Int64, "f2": data.Float16, "f4": data.Float32, "f8": data.Float64,
}

// Open opens a .npy file. The array's first dimension indexes the samples.
func Open(path string) (*data.Array, error) {
	f, err := mapped.Open(path)
	if err != nil {
		return nil, err
	}
	a, err := open(f)
	if err != nil {
		return nil, f.Fail(err)
	}
	a.Name = "data file " + path
	if !within(a.Bytes, f.Bytes) {
		return a, f.Close()
	}
	a.File = f
	return a, nil
}

func open(f *mapped.File) (a *data.Array, err error) {
	defer f.Guard(debug.SetPanicOnFault(true), &err)
	return Parse(f.Bytes)
}

// within reports whether the first slice (view) shares memory with the second (whole), as opposed to being a copy.
// It compares the addresses of their last bytes.
func within(view, whole []byte) bool {
	return &view[len(view)-1] == &whole[len(whole)-1]
}

// Parse interprets the contents of a .npy file as an array. It copies the data only if it is in Fortran order.
func Parse(file []byte) (*data.Array, error) {
	header, rest, err := split(file)
	if err != nil {
		return nil, err
	}
	a := &data.Array{Bytes: rest}
	match := descr.FindSubmatch(header)
	if match == nil {
		return nil, fmt.Errorf("the header has no simple 'descr': %q: save an array without fields", start(header))
	}
	text := string(match[1])
	a.BigEndian = strings.HasPrefix(text, ">")
	kind, known := kinds[strings.TrimLeft(text, "<>|=")]
	if !known {
		return nil, fmt.Errorf("unsupported element type %q: save integers or floats of at most 8 bytes", text)
	}
	a.Kind = kind
	if match = order.FindSubmatch(header); match == nil {
		return nil, fmt.Errorf("the header has no 'fortran_order': %q", start(header))
	}
	fortran := string(match[1]) == "True"
	if match = shape.FindSubmatch(header); match == nil {
		return nil, fmt.Errorf("the header has no 'shape': %q", start(header))
	}
	for d := range strings.SplitSeq(string(match[1]), ",") {
		if d = strings.TrimSpace(d); d == "" { // after a trailing comma
			continue
		}
		n, err := strconv.Atoi(d)
		if err != nil {
			return nil, fmt.Errorf("the header's shape has an invalid dimension %s", d)
		}
		a.Shape = append(a.Shape, n)
	}
	want, err := data.Bytes(kind, a.Shape)
	switch {
	case err != nil:
		return nil, err
	case len(rest) < want:
		return nil, fmt.Errorf("is truncated: %d bytes after the header, want %d for %v %v", len(rest), want, a.Shape, kind)
	case len(rest) > want:
		return nil, fmt.Errorf("has %d bytes after the header, want %d for %v %v", len(rest), want, a.Shape, kind)
	}
	if fortran && len(a.Shape) > 1 {
		a.Bytes = toRowMajor(rest, kind.Size(), a.Shape)
	}
	return a, nil
}

// split splits a file into its header and its data.
func split(file []byte) (header, rest []byte, err error) {
	if len(file) == 0 {
		return nil, nil, errors.New("is empty")
	}
	if bytes.HasPrefix(file, []byte("PK")) {
		return nil, nil, errors.New("is an .npz archive: unzip it, and pass one of its arrays")
	}
	if !bytes.HasPrefix(file, []byte(magic)) {
		return nil, nil, fmt.Errorf("is not a .npy file: it starts with %x", file[:min(6, len(file))])
	}
	width := 2
	switch {
	case len(file) < 12:
		return nil, nil, fmt.Errorf("is truncated: %d bytes, too short for a header", len(file))
	case file[6] == 2 || file[6] == 3:
		width = 4
	case file[6] != 1:
		return nil, nil, fmt.Errorf("has unsupported format version %d.%d: save it with an older numpy", file[6], file[7])
	}
	n := uint64(binary.LittleEndian.Uint16(file[8:]))
	if width == 4 {
		n = uint64(binary.LittleEndian.Uint32(file[8:]))
	}
	rest = file[8+width:]
	if n > uint64(len(rest)) {
		return nil, nil, fmt.Errorf("is truncated: %d bytes, the header alone has %d", len(file), n+uint64(8+width))
	}
	return rest[:n], rest[n:], nil
}

// start returns the first 80 bytes of an .npy header, for quoting in an error message.
func start(header []byte) []byte { return header[:min(len(header), 80)] }

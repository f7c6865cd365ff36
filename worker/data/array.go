package data

import (
	"encoding/binary"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/data/mapped"
)

// Kind is the type of an array's elements.
type Kind uint8

// The element types that data files can hold.
const (
	Uint8 Kind = iota + 1
	Int8
	Uint16
	Int16
	Uint32
	Int32
	Uint64
	Int64
	Float16
	BFloat16
	Float32
	Float64
)

var (
	kindNames = [...]string{
		"none", "uint8", "int8", "uint16", "int16", "uint32", "int32", "uint64", "int64",
		"float16", "bfloat16", "float32", "float64",
	}
	kindSizes = [...]int{0, 1, 1, 2, 2, 4, 4, 8, 8, 2, 2, 4, 8}
)

// String returns the kind's name as Go and NumPy spell it.
func (k Kind) String() string { return kindNames[k] }

// Size returns the size of one element in bytes.
func (k Kind) Size() int { return kindSizes[k] }

// An Array is a multidimensional array in its file encoding, in row-major order. The first dimension indexes the
// samples. It implements Column by converting a sample's elements to float32.
type Array struct {
	Name      string // used in error messages
	Kind      Kind
	Shape     []int
	BigEndian bool
	Bytes     []byte
	File      *mapped.File // the mapped file that contains Bytes, or nil
}

// Bytes returns the size in bytes of an array with the given kind and shape. It returns an error if the array is
// empty, a dimension is negative, or the size overflows an int.
func Bytes(k Kind, shape []int) (int, error) {
	n := k.Size()
	for _, d := range shape {
		if d > 0 && n > math.MaxInt/d {
			return 0, fmt.Errorf("the shape %v has more elements than memory can hold", shape)
		}
		n *= d
		if d < 0 {
			return 0, fmt.Errorf("the shape %v has a negative dimension", shape)
		}
	}
	if n == 0 || len(shape) == 0 {
		return 0, fmt.Errorf("the shape %v has no samples", shape)
	}
	return n, nil
}

// Len returns the number of samples, which is the first dimension.
func (a *Array) Len() int { return a.Shape[0] }

// Width returns the number of elements per sample.
func (a *Array) Width() int { return len(a.Bytes) / a.Kind.Size() / a.Shape[0] }

// String returns the array's name.
func (a *Array) String() string { return a.Name }

// Item returns the raw bytes of a sample, without copying them.
func (a *Array) Item(sample int) []byte {
	size := len(a.Bytes) / a.Shape[0]
	return a.Bytes[sample*size : (sample+1)*size : (sample+1)*size]
}

// Read converts a sample's elements to float32. float64 values and integers beyond 2²⁴ are rounded.
func (a *Array) Read(sample int, to []float32) (err error) {
	if a.File != nil {
		defer a.File.Guard(debug.SetPanicOnFault(true), &err)
	}
	a.convert(to, a.Item(sample))
	return nil
}

// Numbers converts len(to) elements to float32, starting at flat index at. The range may cross sample boundaries.
func (a *Array) Numbers(at int, to []float32) (err error) {
	size := a.Kind.Size()
	if n := len(a.Bytes) / size; at < 0 || at > n-len(to) {
		return fmt.Errorf("%s: elements %d to %d are out of range for an array of %d", a.Name, at, at+len(to)-1, n)
	}
	if a.File != nil {
		defer a.File.Guard(debug.SetPanicOnFault(true), &err)
	}
	a.convert(to, a.Bytes[at*size:(at+len(to))*size])
	return nil
}

// readMapped maps each byte of a sample to a float32 through a lookup table. There is one table per channel.
func (a *Array) readMapped(sample int, to []float32, tables [][256]float32) (err error) {
	if a.File != nil {
		defer a.File.Guard(debug.SetPanicOnFault(true), &err)
	}
	item := a.Item(sample)
	each := len(item) / len(tables)
	for k := range tables {
		lookUp(to[k*each:(k+1)*each], item[k*each:(k+1)*each], &tables[k])
	}
	return nil
}

// lookUp sets to[i] = table[from[i]].
func lookUp(to []float32, from []byte, table *[256]float32) {
	// A shuffled sample is not in the CPU's cache. A copy loads its cache lines concurrently, whereas the loops below
	// would wait for one after the other.
	var block [1024]byte
	for len(from) > 0 {
		n := copy(block[:], from)
		i := 0
		for ; i+8 <= n; i += 8 {
			b, x := (*[8]byte)(block[i:]), (*[8]float32)(to[i:])
			x[0], x[1], x[2], x[3] = table[b[0]], table[b[1]], table[b[2]], table[b[3]]
			x[4], x[5], x[6], x[7] = table[b[4]], table[b[5]], table[b[6]], table[b[7]]
		}
		for ; i < n; i++ {
			to[i] = table[block[i]]
		}
		to, from = to[n:], from[n:]
	}
}

func (a *Array) convert(to []float32, b []byte) {
	le := !a.BigEndian
	switch a.Kind {
	case Uint8:
		for i, v := range b[:len(to)] {
			to[i] = float32(v)
		}
	case Int8:
		for i, v := range b[:len(to)] {
			to[i] = float32(int8(v))
		}
	case Uint16:
		for i := range to {
			to[i] = float32(uint16At(b[2*i:], le))
		}
	case Int16:
		for i := range to {
			to[i] = float32(int16(uint16At(b[2*i:], le)))
		}
	case Float16:
		for i := range to {
			to[i] = kernels.F16(uint16At(b[2*i:], le)).Float32()
		}
	case BFloat16:
		for i := range to {
			to[i] = kernels.BF16(uint16At(b[2*i:], le)).Float32()
		}
	case Uint32:
		for i := range to {
			to[i] = float32(uint32At(b[4*i:], le))
		}
	case Int32:
		for i := range to {
			to[i] = float32(int32(uint32At(b[4*i:], le)))
		}
	case Float32:
		if le && binary.NativeEndian.Uint16([]byte{1, 0}) == 1 {
			copy(kernels.Of(to).Bytes, b)
			return
		}
		for i := range to {
			to[i] = math.Float32frombits(uint32At(b[4*i:], le))
		}
	case Uint64:
		for i := range to {
			to[i] = float32(uint64At(b[8*i:], le))
		}
	case Int64:
		for i := range to {
			to[i] = float32(int64(uint64At(b[8*i:], le)))
		}
	case Float64:
		for i := range to {
			to[i] = float32(math.Float64frombits(uint64At(b[8*i:], le)))
		}
	}
}

func uint16At(b []byte, little bool) uint16 {
	if little {
		return binary.LittleEndian.Uint16(b)
	}
	return binary.BigEndian.Uint16(b)
}

func uint32At(b []byte, little bool) uint32 {
	if little {
		return binary.LittleEndian.Uint32(b)
	}
	return binary.BigEndian.Uint32(b)
}

func uint64At(b []byte, little bool) uint64 {
	if little {
		return binary.LittleEndian.Uint64(b)
	}
	return binary.BigEndian.Uint64(b)
}

package translate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/conv"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// Constants holds an ONNX model's constant tensors and interned strings in the format that programs use, and caches
// values that are computed from constants alone. All programs translated from the model share it. It is safe for
// concurrent use.
type Constants struct {
	filters  conv.Filters
	complete atomic.Bool // a translation has finished, so results has all that doesn't depend on the input shapes

	mu      sync.Mutex
	byName  map[string]Value
	packed  map[string]*packedWeight
	results map[folded][]float32
	texts   []string
	number  map[string]int64
	made    sync.Map // per-node data that the function once has built, such as lookup tables
}

// folded is the cache key of an operator applied to constants.
type folded struct {
	op    op.Op
	a, b  *float32
	shape string
}

// NewConstants reads the constants of m. They may share the memory of m's initializers, which must then not change.
func NewConstants(m *onnx.Model) (*Constants, error) {
	c := &Constants{
		byName: make(map[string]Value), packed: make(map[string]*packedWeight),
		results: make(map[folded][]float32), number: make(map[string]int64),
	}
	rest := *m
	rest.Tensors = nil
	for _, t := range m.Tensors {
		n, _ := onnx.Elements(t.Shape) // add reports an invalid shape
		data := unsafe.Pointer(unsafe.SliceData(t.Data))
		if t.Type == onnx.Float32 && n > 0 && len(t.Data) == 4*n && uintptr(data)%4 == 0 {
			c.byName[t.Name] = Value{Type: t.Type, Shape: t.Shape, data: unsafe.Slice((*float32)(data), n)}
		} else {
			rest.Tensors = append(rest.Tensors, t)
		}
	}
	return c, c.add(&rest)
}

// add reads the constants of a graph and its subgraphs.
func (c *Constants) add(m *onnx.Model) error {
	for _, t := range m.Tensors {
		v, err := c.read(t)
		if err != nil {
			return fmt.Errorf("tensor %s: %w", t.Name, err)
		}
		c.byName[t.Name] = v
	}
	for i := range m.Nodes {
		for _, a := range m.Nodes[i].Attributes {
			if inner, ok := a.Value.(*onnx.Model); ok {
				if err := c.add(inner); err != nil {
					return err
				}
			}
		}
		if n := &m.Nodes[i]; n.Op == "Constant" && len(n.Out) == 1 {
			v, err := c.of(n)
			if err != nil {
				return fmt.Errorf("node %s (Constant): %w", n.Name, err)
			}
			c.byName[n.Out[0]] = v
		}
	}
	return nil
}

// of returns the value of a Constant node.
func (c *Constants) of(n *onnx.Node) (Value, error) {
	for _, a := range n.Attributes {
		switch x := a.Value.(type) {
		case onnx.Tensor:
			return c.read(x)
		case float32:
			return constantOf(onnx.Float32, nil, x), nil
		case []float32:
			return constantOf(onnx.Float32, op.Shape{len(x)}, x...), nil
		case int64:
			return constantOf(onnx.Int64, nil, x), nil
		case []int64:
			return constantOf(onnx.Int64, op.Shape{len(x)}, x...), nil
		case string:
			return constantOf(onnx.String, nil, c.Text(x)), nil
		case []string:
			list := make([]int64, len(x))
			for i, s := range x {
				list[i] = c.Text(s)
			}
			return constantOf(onnx.String, op.Shape{len(x)}, list...), nil
		}
	}
	return Value{}, errors.New("the node has no value")
}

func (c *Constants) named(name string) (Value, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.byName[name]
	if !ok {
		return v, fmt.Errorf("%s has no value", name)
	}
	if v.data == nil { // another translation has packed it
		v.data = c.packed[name].unpacked()
		c.byName[name] = v
	}
	v.kept = true
	return v, nil
}

// read decodes t as a constant.
func (c *Constants) read(t onnx.Tensor) (Value, error) {
	n, err := onnx.Elements(t.Shape)
	if err != nil {
		return Value{}, err
	}
	v := Value{Type: t.Type, Held: holds(t.Type), Shape: op.Shape(t.Shape)}
	v.data = memory(n, v.Held)
	if t.Type == onnx.String {
		texts, err := serving.Strings(t.Data)
		for i, s := range texts[:min(n, len(texts))] {
			numbers[int64](v.data)[i] = c.Text(s)
		}
		return v, err
	}
	return v, Read(v.data, t.Type, t.Data)
}

// Text interns s and returns its ID. Programs compute with these IDs instead of strings.
func (c *Constants) Text(s string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok := c.number[s]
	if !ok {
		k = int64(len(c.texts))
		c.number[s] = k
		c.texts = append(c.texts, s)
	}
	return k
}

// Known returns the ID of s without interning it, so that strings from requests use no memory. It reports false if
// the model does not contain s.
func (c *Constants) Known(s string) (k int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok = c.number[s]
	return k, ok
}

// String returns the string that has the ID k.
func (c *Constants) String(k int64) (s string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k < 0 || k >= int64(len(c.texts)) {
		return "", false
	}
	return c.texts[k], true
}

// Read decodes little-endian elements of ONNX type t from data into the first argument, in the format in which
// programs store that type.
func Read(to []float32, t onnx.Type, data []byte) error {
	little := binary.LittleEndian
	switch t {
	case onnx.Float32, onnx.Float64, onnx.Int64, onnx.Uint64: // these need no conversion
		copy(bytesOf(to), data)
	case onnx.Float16:
		kernels.Convert(kernels.Of(to), kernels.Vector{Type: kernels.Float16, Bytes: data})
	case onnx.BFloat16:
		each(to, func(i int) float32 { return math.Float32frombits(uint32(little.Uint16(data[2*i:])) << 16) })
	case onnx.Int8:
		each(to, func(i int) float32 { return float32(int8(data[i])) })
	case onnx.Uint8:
		each(to, func(i int) float32 { return float32(data[i]) })
	case onnx.Bool:
		each(to, func(i int) float32 { return truth(data[i] != 0) })
	case onnx.Int32:
		each(to, func(i int) int64 { return int64(int32(little.Uint32(data[4*i:]))) })
	case onnx.Uint32:
		each(to, func(i int) int64 { return int64(little.Uint32(data[4*i:])) })
	case onnx.Int16:
		each(to, func(i int) int64 { return int64(int16(little.Uint16(data[2*i:]))) })
	case onnx.Uint16:
		each(to, func(i int) int64 { return int64(little.Uint16(data[2*i:])) })
	default:
		return fmt.Errorf("elements of type %v are not supported", t)
	}
	return nil
}

// bytesOf reinterprets x as bytes. All CPUs that gorun supports are little-endian.
func bytesOf(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}

// each treats a program's float32 buffer as a slice of T, and sets element i to f(i).
func each[T number](to []float32, f func(i int) T) {
	x := numbers[T](to)
	for i := range x {
		x[i] = f(i)
	}
}

// Append encodes the contents of v as little-endian elements of v's ONNX type, appends them to the byte slice, and
// returns the extended slice. The argument memory is v's buffer in a program.
func (v Value) Append(to []byte, memory []float32) []byte {
	little := binary.LittleEndian
	switch v.Held {
	case Float:
		switch v.Type {
		case onnx.Float32:
			return append(to, bytesOf(memory)...)
		case onnx.Float16:
			return append(to, halves(memory)...)
		}
		for _, x := range memory {
			switch v.Type {
			case onnx.BFloat16:
				to = little.AppendUint16(to, uint16(math.Float32bits(bfloat16(x))>>16))
			default: // integers that are stored as float32
				to = appendWhole(to, v.Type, uint64(int64(x)))
			}
		}
	default:
		if v.Type.Bytes() == 8 {
			return append(to, bytesOf(memory)...)
		}
		for _, x := range numbers[uint64](memory) {
			to = appendWhole(to, v.Type, x)
		}
	}
	return to
}

// halves converts x to float16 and returns the resulting bytes.
func halves(x []float32) []byte {
	out := make([]byte, 2*len(x))
	kernels.Convert(kernels.Vector{Type: kernels.Float16, Bytes: out}, kernels.Of(x))
	return out
}

func appendWhole(to []byte, t onnx.Type, x uint64) []byte {
	switch little := binary.LittleEndian; t.Bytes() {
	case 1:
		return append(to, byte(x))
	case 2:
		return little.AppendUint16(to, uint16(x))
	case 4:
		return little.AppendUint32(to, uint32(x))
	default:
		return little.AppendUint64(to, x)
	}
}

func truth(is bool) float32 {
	if is {
		return 1
	}
	return 0
}

package weights

import (
	"cmp"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// piece is the maximum number of bytes that are read or converted at a time.
const piece = 1 << 20

// pending is a tensor whose data is produced only when it is written.
type pending struct {
	checkpoint.Place
	write func(*encoder) error
}

func (p pending) elements() int {
	n := 1
	for _, d := range p.Shape {
		n *= d
	}
	return n
}

func (p pending) bytes() int64 { return int64(p.elements()) * int64(p.Type.Size()) }

// inFileOrder returns the tensors in the order in which they are written. Tensors whose size is a multiple of 64
// bytes (a cache line) come first, then multiples of 32, and so on. The safetensors format allows no gaps, and this
// order aligns every tensor without padding.
func inFileOrder(tensors []pending) []pending {
	alignment := func(p pending) int { return bits.TrailingZeros64(uint64(p.bytes()) | 64) }
	return slices.SortedStableFunc(slices.Values(tensors), func(a, b pending) int {
		return cmp.Compare(alignment(b), alignment(a))
	})
}

// encode returns a function that writes the tensors as one safetensors file.
func encode(tensors []pending) func(io.Writer) error {
	return func(w io.Writer) error {
		tensors := inFileOrder(tensors)
		places := make([]checkpoint.Place, len(tensors))
		for i, p := range tensors {
			places[i] = p.Place
		}
		// transformers refuses a file that doesn't name its framework.
		header, err := checkpoint.Header(places, map[string]string{"format": "pt"})
		if err != nil {
			return err
		}
		if _, err := w.Write(header); err != nil {
			return err
		}
		e := encoder{w: w}
		for _, p := range tensors {
			if err := p.write(&e); err != nil {
				return fmt.Errorf("tensor %q: %w", p.Name, err)
			}
		}
		return nil
	}
}

// encoder writes tensor elements, and converts their type in chunks.
type encoder struct {
	w       io.Writer
	in, out []byte
}

// copy reads n elements from r, converts them, and writes them. The first argument is the type to write, and the
// second is the type to read.
func (e *encoder) copy(to, from kernels.Type, r io.ReaderAt, n int) error {
	if e.in == nil {
		e.in, e.out = alignedBytes(piece), alignedBytes(piece)
	}
	const most = piece / 8
	for at := 0; at < n; at += most {
		k := min(most, n-at)
		data := e.in[:from.Bytes(k)]
		if _, err := r.ReadAt(data, int64(from.Bytes(at))); err != nil {
			return fmt.Errorf("reading: %w", err)
		}
		if to != from {
			converted := e.out[:to.Bytes(k)]
			kernels.Convert(kernels.Vector{Type: to, Bytes: converted}, kernels.Vector{Type: from, Bytes: data})
			data = converted
		}
		if _, err := e.w.Write(data); err != nil {
			return err
		}
	}
	return nil
}

func alignedBytes(n int) []byte { return kernels.Of(make([]int64, (n+7)/8)).Bytes[:n:n] }

func isFloat(t kernels.Type) bool {
	return t == kernels.Float32 || t == kernels.Float64 || t == kernels.Float16 || t == kernels.BFloat16
}

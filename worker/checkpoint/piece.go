package checkpoint

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A Part is the shard of a tensor that a rank holds. The field Cut gives the shard's position in the whole tensor.
// If Cut is zero, the rank holds the whole tensor.
type Part struct {
	Tensor
	Cut cut.Cut
}

func uncut(tensors []Tensor) []Part {
	parts := make([]Part, len(tensors))
	for i, t := range tensors {
		parts[i].Tensor = t
	}
	return parts
}

// Check verifies that the tensor's shape matches its Cut.
func (p Part) Check() error {
	if err := p.Cut.Check(); err != nil {
		return fmt.Errorf("the shard of tensor %q: %w", p.Name, err)
	}
	if !p.Cut.IsZero() && !slices.Equal(p.Shape, p.Cut.Shape()) {
		return fmt.Errorf("tensor %q is %v, but its shard of %v is %v", p.Name, p.Shape, p.Cut.Whole, p.Cut.Shape())
	}
	return nil
}

// Whole returns the name, type and shape of the unsharded tensor, without data.
func (p Part) Whole() Tensor {
	t := Tensor{Name: p.Name, Shape: p.Shape, Data: kernels.Vector{Type: p.Data.Type}}
	if !p.Cut.IsZero() {
		t.Shape = p.Cut.Whole
	}
	return t
}

// A Piece is a range of consecutive elements in one shard of a tensor. Archive.Stream delivers a checkpoint as a
// sequence of Pieces.
type Piece struct {
	Name  string
	Shape []int // of the whole tensor
	Cut   cut.Cut
	At    int            // offset of the first element within the shard
	Data  kernels.Vector // valid only until the callback that received it returns
}

// Fill copies the elements that the given piece has in common with the shard p into p. Both must belong to the same
// whole tensor, but they may be sharded differently.
func (p Part) Fill(from Piece) {
	width := p.Data.Type.Size()
	for given := range from.Cut.Runs(from.At, from.At+from.Data.Len()) {
		for r := range p.Cut.Runs(p.Cut.Before(given.Whole), p.Cut.Before(given.Whole+given.Len)) {
			at := given.Part - from.At + r.Whole - given.Whole
			copy(p.Data.Bytes[r.Part*width:][:r.Len*width], from.Data.Bytes[at*width:])
		}
	}
}

// assembler assembles the pieces of one checkpoint into whole tensors, keyed by name.
type assembler map[string]Tensor

// take copies a piece into its tensor. A tensor is allocated when its first piece arrives.
func (w assembler) take(p Piece) error {
	t, known := w[p.Name]
	if !known {
		size, err := sizeOf(p.Data.Type, p.Shape)
		if err != nil {
			return err
		}
		t = Tensor{p.Name, p.Shape, kernels.Vector{Type: p.Data.Type, Bytes: aligned(size)}}
		w[p.Name] = t
	}
	Part{Tensor: t}.Fill(p)
	return nil
}

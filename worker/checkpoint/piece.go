package checkpoint

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/cut"
	"github.com/gorun-ml/gorun/kernels"
)

// Part is what a rank holds of a tensor. With the zero Cut that is all of it.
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

// Check says whether the tensor has the shape that its cut gives it.
func (p Part) Check() error {
	if err := p.Cut.Check(); err != nil {
		return fmt.Errorf("the cut of tensor %q: %w", p.Name, err)
	}
	if !p.Cut.IsZero() && !slices.Equal(p.Shape, p.Cut.Shape()) {
		return fmt.Errorf("tensor %q is %v, and its cut of %v is %v", p.Name, p.Shape, p.Cut.Whole, p.Cut.Shape())
	}
	return nil
}

// Whole is the name, type and shape of the whole tensor, without bytes.
func (p Part) Whole() Tensor {
	t := Tensor{Name: p.Name, Shape: p.Shape, Data: kernels.Vector{Type: p.Data.Type}}
	if !p.Cut.IsZero() {
		t.Shape = p.Cut.Whole
	}
	return t
}

// Piece is elements that follow each other in a cut of a tensor.
type Piece struct {
	Name  string
	Shape []int // of the whole tensor
	Cut   cut.Cut
	At    int            // elements of the cut in front of these
	Data  kernels.Vector // valid until the call that was given it returns
}

// Fill copies those elements of a piece that belong to the part. Both are of the same whole tensor, and
// may be cut in any ways.
func (p Part) Fill(from Piece) {
	width := p.Data.Type.Size()
	for given := range from.Cut.Runs(from.At, from.At+from.Data.Len()) {
		for r := range p.Cut.Runs(p.Cut.Before(given.Whole), p.Cut.Before(given.Whole+given.Len)) {
			at := given.Part - from.At + r.Whole - given.Whole
			copy(p.Data.Bytes[r.Part*width:][:r.Len*width], from.Data.Bytes[at*width:])
		}
	}
}

// wholes puts the pieces of one checkpoint together, by the names of their tensors.
type wholes map[string]Tensor

// take copies a piece to its place. A tensor gets its memory with its first piece.
func (w wholes) take(p Piece) error {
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

package graph

import (
	"cmp"
	"errors"
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var (
	errUnbound = errors.New("has no value: bind one with G.Let before RunAll")
	errUpload  = errors.New("can't be uploaded")
)

// A residentDevice is a program.Device that keeps weights between runs.
type residentDevice interface {
	// Mirror returns the array to bind in place of x for the next run, or nil if the device doesn't hold x.
	Mirror(x kernels.Vector) ([]float32, error)
}

// leafInput gives a Machine's program the value of an input, a weight or a constant.
type leafInput struct {
	node   *G.Node
	value  program.Value
	data   []float32
	shared bool      // data is the memory of the node's float32 tensor, which lasts until the node gets another tensor
	mirror []float32 // is bound in place of data, unless it is nil
}

func newLeafInput(n *G.Node) *leafInput {
	l := &leafInput{node: n}
	l.data, _ = contiguousFloats(n.Value())
	size := n.Shape().TotalSize()
	if l.shared = len(l.data) == size; !l.shared {
		l.data = make([]float32, size)
	}
	return l
}

// read updates the leaf's memory in step. An error is the end of a sentence about the node.
func (l *leafInput) read(device program.Device, step program.Step) error {
	v := l.node.Value()
	if v == nil {
		return errUnbound
	}
	narrow, wide := contiguousFloats(v)
	if resident, ok := device.(residentDevice); ok {
		var x kernels.Vector
		if len(narrow)+len(wide) == len(l.data) {
			x = inside.Vector(v)
		}
		if err := l.bindMirror(resident, step, x); err != nil || l.mirror != nil {
			return err
		}
	}
	if l.shared && (len(narrow) != len(l.data) || &narrow[0] != &l.data[0]) {
		l.data, l.shared = make([]float32, len(l.data)), false
		step.Bind(l.value, l.data)
	}
	switch {
	case l.shared:
	case len(narrow) == len(l.data):
		copy(l.data, narrow)
	case len(wide) == len(l.data):
		inside.Narrow(l.data, wide)
	default:
		return l.convert(v)
	}
	return nil
}

// bindMirror binds the leaf to the device's copy of x, or to its own memory if there is none.
func (l *leafInput) bindMirror(device residentDevice, step program.Step, x kernels.Vector) error {
	mirror, err := device.Mirror(x)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errUpload, err)
	case unsafe.SliceData(mirror) == unsafe.SliceData(l.mirror):
	case mirror == nil:
		step.Bind(l.value, l.data)
	default:
		step.Bind(l.value, mirror)
	}
	l.mirror = mirror
	return nil
}

// convert reads a value that is not a contiguous array of floats.
func (l *leafInput) convert(v G.Value) error {
	t, isDense := v.(*tensor.Dense)
	_, isScalar := v.(G.Scalar)
	switch {
	case v.Shape().TotalSize() != len(l.data):
		return fmt.Errorf("is bound to a value of shape %v", v.Shape())
	case !isScalar && (!isDense || t.IsMasked() || !t.DataOrder().IsRowMajor()):
		return errors.New("is bound to a sparse, masked or column-major tensor")
	case isInteger(l.node):
		data, err := asFloats(v)
		copy(l.data, data)
		return err
	}
	if isDense && t.RequiresIterator() {
		v = t.Materialize()
	}
	if _, wide := contiguousFloats(v); len(wide) == len(l.data) {
		inside.Narrow(l.data, wide)
		return nil
	}
	return store(l.data, v)
}

// contiguousFloats is like inside.Floats, but returns nothing unless the memory is in row-major order.
func contiguousFloats(v G.Value) ([]float32, []float64) {
	if t, ok := v.(*tensor.Dense); ok && (t.RequiresIterator() || !t.DataOrder().IsRowMajor()) {
		return nil, nil
	}
	return inside.Floats(v)
}

func describeLeaf(n *G.Node) string {
	return fmt.Sprintf("%s %v", cmp.Or(givenName(n), "an unnamed node"), n.Shape())
}

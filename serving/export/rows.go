package export

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// A gorgonia graph has its batch size built in: in the shape of a Reshape, the bounds of a Slice, or a constant
// with the batch's shape. To export it with a dynamic batch size, the network is built for several batch sizes. The
// resulting skeletons must have the same nodes. Each constant that differs among them is solved as a function of
// the batch size and replaced by nodes that compute it from the shape of the first input.

var errRows = errors.New("the structure of the network depends on its number of rows")

// rowCounts lists the sets of batch sizes at which a network is built, to find out how its graph depends on the
// batch size. The sets are tried in order. Two sizes suffice if the graphs do not differ, as in a plain stack of
// layers. With three sizes, the first two determine a formula for each difference and the third verifies it. There
// are several sets because a graph can differ by accident, when another dimension happens to equal the batch size.
var rowCounts = [][]int{{2, 3}, {7, 11, 67}, {13, 17, 71}}

// anyRows returns the ONNX graph of network n with a dynamic batch size. It returns errRows if the network's
// structure depends on the batch size.
func anyRows(n Source) (*skeleton, error) {
	for _, counts := range rowCounts {
		var all skeletons
		for _, rows := range counts {
			d, err := describe(n, rows)
			if err != nil {
				return nil, err
			}
			all = append(all, d)
		}
		if all.generalize() {
			return all[0], nil
		}
	}
	return nil, errRows
}

// skeletons holds the ONNX graphs of one network built for several increasing batch sizes. Comparing them shows
// what depends on the batch size.
type skeletons []*skeleton

// generalize rewrites the first graph, all[0], to have a dynamic batch size, and reports whether that was possible.
func (all skeletons) generalize() bool {
	first := all[0]
	for _, d := range all[1:] {
		if !reflect.DeepEqual(first.Nodes, d.Nodes) || len(first.Tensors) != len(d.Tensors) {
			return false
		}
	}
	s := &solver{skeletons: all, writer: first.writer, names: make(map[string]string)}
	written, declared := len(s.nodes), len(s.tensors)
	for i, t := range first.Tensors {
		versions := collect(all, func(d *skeleton) onnx.Tensor { return d.Tensors[i] })
		differs := func(u onnx.Tensor) bool { return !slices.Equal(t.Shape, u.Shape) || !bytes.Equal(t.Data, u.Data) }
		if !slices.ContainsFunc(versions, differs) {
			continue
		}
		name, ok := s.solve(versions)
		if !ok {
			return false
		}
		s.names[t.Name] = name
	}
	if !all.open(func(d *skeleton) []onnx.Value { return d.Inputs }) || !all.open(func(d *skeleton) []onnx.Value { return d.Outputs }) {
		return false
	}
	m := *first.Model
	m.Tensors = nil
	m = *m.Renamed(func(name string) string {
		if solved, ok := s.names[name]; ok {
			return solved
		}
		return name
	})
	m.Nodes, m.Tensors = slices.Concat(s.nodes[written:], m.Nodes), slices.Concat(first.Tensors, s.tensors[declared:])
	first.Model = pruned(&m)
	return true
}

// open makes dynamic each dimension of the first graph's inputs or outputs that depends on the batch size. The
// function side returns a graph's inputs or its outputs, whichever are to be changed. open reports false if a
// dimension is not a linear function of the batch size.
func (all skeletons) open(side func(*skeleton) []onnx.Value) bool {
	for i, v := range side(all[0]) {
		sizes, ok := all.fitAll(collect(all, func(d *skeleton) []int {
			return collect(side(d)[i].Shape, func(dim onnx.Dim) int { return dim.Size })
		}))
		if !ok {
			return false
		}
		for k, size := range sizes {
			if size.varies() {
				v.Shape[k] = onnx.Dim{Name: size.String()}
			}
		}
	}
	return true
}

// size is a tensor dimension expressed as a linear function of the batch size: perRow·rows + fixed.
type size struct{ perRow, fixed int }

func (s size) varies() bool { return s.perRow != 0 }

// String returns the size as the name of a dynamic ONNX dimension, such as "rows" or "3*rows+1".
func (s size) String() string {
	switch {
	case s == size{perRow: 1}:
		return "rows"
	case s.fixed == 0:
		return fmt.Sprintf("%d*rows", s.perRow)
	}
	return fmt.Sprintf("%d*rows%+d", s.perRow, s.fixed)
}

// fitAll fits each element of a list of integers as a linear function of the batch size. lists[i] is the list as it
// appears in the graph all[i]. It reports false if there is no exact fit.
func (all skeletons) fitAll(lists [][]int) ([]size, bool) {
	if slices.ContainsFunc(lists, func(list []int) bool { return len(list) != len(lists[0]) }) {
		return nil, false
	}
	sizes := make([]size, len(lists[0]))
	for k := range sizes {
		perRow := (lists[1][k] - lists[0][k]) / (all[1].rows - all[0].rows)
		sizes[k] = size{perRow, lists[0][k] - perRow*all[0].rows}
		for i, d := range all {
			if lists[i][k] != perRow*d.rows+sizes[k].fixed {
				return nil, false
			}
		}
	}
	return sizes, true
}

// solver replaces constants that depend on the batch size with ONNX nodes that compute them from a request's number
// of rows.
type solver struct {
	skeletons
	*writer
	names map[string]string // the replacement for each constant
	count string            // the number of rows, as a list of one integer
}

// solve appends the nodes that compute a constant for any batch size, and returns the result's name. versions[i] is
// the constant as it appears in s.skeletons[i]. It reports false if it finds no formula.
func (s *solver) solve(versions []onnx.Tensor) (string, bool) {
	shape, ok := s.fitAll(collect(versions, func(t onnx.Tensor) []int { return t.Shape }))
	switch t := versions[0]; {
	case !ok || len(versions) < 3 || t.Data == nil:
		return "", false
	case t.Type == onnx.Int64:
		return s.solveList(t.Name, collect(versions, integersOf))
	case t.Type == onnx.Float32:
		return s.solveFloats(shape, collect(versions, floatsOf))
	}
	return "", false
}

// solveList implements solve for an integer constant, such as a shape or the bounds of a Slice.
func (s *solver) solveList(name string, lists [][]int) (string, bool) {
	sizes, ok := s.fitAll(lists)
	if !ok {
		return "", false
	}
	reshapes := func(n onnx.Node) bool { return n.Op == "Reshape" && n.In[1] == name }
	axis, only := onlyVarying(sizes)
	if only && !slices.Contains(lists[0], -1) && slices.ContainsFunc(s.skeletons[0].Nodes, reshapes) {
		return s.integers(inferred(sizes, axis)...), true
	}
	return s.list(sizes...), true
}

// solveFloats implements solve for a float constant. It recognizes three patterns: a tensor filled with a single
// value, a scalar that is a linear function of the batch size, and a tensor with one slice per batch row (see
// solveRows).
func (s *solver) solveFloats(shape []size, values [][]float32) (string, bool) {
	fill := values[0][0]
	differs := func(x []float32) bool { return slices.ContainsFunc(x, func(v float32) bool { return v != fill }) }
	if !slices.ContainsFunc(values, differs) {
		return s.apply("Expand", s.number(fill), s.list(shape...)), true
	}
	if len(values[len(values)-1]) == 1 { // as gorgonia.SizeOf produces
		sizes, ok := s.fitAll(collect(values, func(x []float32) []int { return []int{int(x[0])} }))
		if !ok || slices.ContainsFunc(values, func(x []float32) bool { return x[0] != float32(int(x[0])) }) {
			return "", false
		}
		return s.reshape(s.cast(s.list(sizes...), onnx.Float32), slices.Repeat([]int{1}, len(shape))...), true
	}
	axis, only := onlyVarying(shape)
	if !only || shape[axis].fixed != 0 {
		return "", false
	}
	to := inferred(shape, axis)
	// The axis may be several merged ones, such as steps × rows × width.
	for before := 1; before <= shape[axis].perRow; before++ {
		if shape[axis].perRow%before != 0 {
			continue
		}
		if x, ok := s.solveRows(op.Shape(to[:axis]).Size()*before, values); ok {
			return s.reshape(x, to...), true
		}
	}
	return "", false
}

// solveRows implements solve for a constant of shape outer × batch size × inner, in which the slice for batch row r
// equals base + r·step. For example, step is 0 if all rows have the same slice. If the constant holds indices into
// a flattened batch, step is the number of elements per row.
func (s *solver) solveRows(outer int, values [][]float32) (string, bool) {
	rows := s.skeletons[0].rows
	inner := len(values[0]) / outer / rows
	base, step := make([]float32, outer*inner), make([]float32, outer*inner)
	for k := range base {
		at := k/inner*rows*inner + k%inner
		base[k] = values[0][at]
		if next := values[0][at+inner]; next != base[k] { // values in a mask may be infinite
			step[k] = next - base[k]
		}
	}
	for i, d := range s.skeletons {
		for at, v := range values[i] {
			k, r := at/inner/d.rows*inner+at%inner, at/inner%d.rows
			if v != base[k]+float32(float32(r)*step[k]) {
				return "", false
			}
		}
	}
	first := s.constant("row_base", base, outer, 1, inner)
	if !slices.ContainsFunc(step, func(v float32) bool { return v != 0 }) {
		return s.apply("Expand", first, s.list(size{fixed: 1}, size{perRow: 1}, size{fixed: 1})), true
	}
	r := s.apply("Range", s.number(0), s.reshape(s.cast(s.rowCount(), onnx.Float32)), s.number(1))
	return s.apply("Add", first, s.apply("Mul", s.reshape(r, 1, -1, 1), s.constant("row_step", step, outer, 1, inner))), true
}

// list appends the nodes that evaluate sizes for a request's batch size, and returns the name of the resulting
// integer vector.
func (s *solver) list(sizes ...size) string {
	perRow := s.integers(collect(sizes, func(z size) int { return z.perRow })...)
	fixed := s.integers(collect(sizes, func(z size) int { return z.fixed })...)
	return s.apply("Add", s.apply("Mul", s.rowCount(), perRow), fixed)
}

// rowCount returns the name of an ONNX value that holds a request's batch size, as a vector of one integer.
func (s *solver) rowCount() string {
	if s.count == "" {
		inputs := s.skeletons[0].Inputs
		if s.inputs != nil {
			inputs = s.inputs
		}
		s.count = s.slice(s.apply("Shape", inputs[0].Name), op.Slice{End: 1, Step: 1})
	}
	return s.count
}

// onlyVarying returns the first axis of shape that depends on the batch size, and reports whether exactly one axis
// does.
func onlyVarying(shape []size) (axis int, only bool) {
	axis = slices.IndexFunc(shape, size.varies)
	return axis, axis >= 0 && !slices.ContainsFunc(shape[axis+1:], size.varies)
}

// inferred returns shape as the argument of an ONNX Reshape, with -1 at the given axis so that the runtime infers
// its size.
func inferred(shape []size, axis int) []int {
	list := collect(shape, func(z size) int { return z.fixed })
	list[axis] = -1
	return list
}

func integersOf(t onnx.Tensor) (list []int) {
	for b := range slices.Chunk(t.Data, 8) {
		list = append(list, int(int64(binary.LittleEndian.Uint64(b))))
	}
	return list
}

func floatsOf(t onnx.Tensor) []float32 { return numeric.Decode[float32](t.Data) }

// collect returns the results of applying f to each element of list.
func collect[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

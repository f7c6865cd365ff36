package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"unsafe"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/translate"
)

// loaded holds the state that all clones of an Engine share: the model, its constants and specs, and a cache of
// translated programs.
type loaded struct {
	onnx      *onnx.Model
	constants *translate.Constants
	inputs    []serving.Spec
	outputs   []serving.Spec
	mode      batchMode
	weights   map[*float32]bool // the constants of a trial translation, which are mostly shared by all programs

	mu       sync.Mutex
	programs []*compiled // the most recently used first
}

// batchMode describes how a model processes the rows of a batch.
type batchMode uint8

const (
	batched    batchMode = iota // all rows together, from any number of clients
	single                      // one row at a time, because the graph takes only one
	whole                       // as received, because rows depend on each other or there is no batch dimension
	perRequest                  // like whole, but the shapes depend on the request's values
)

func load(m *onnx.Model) (*loaded, error) {
	m = translate.Simplify(m)
	l := &loaded{onnx: m, weights: make(map[*float32]bool)}
	// The caller may change its model later. If it has dropped the model, each original is garbage once it is copied.
	for i := range m.Tensors {
		m.Tensors[i].Data = bytes.Clone(m.Tensors[i].Data) // Simplify has copied the list
	}
	var err error
	if l.constants, err = translate.NewConstants(m); err != nil {
		return nil, err
	}
	for i, t := range m.Tensors {
		if t.Type != onnx.String && t.Type != onnx.Int64 && t.Type != onnx.Int32 { // these may be class labels
			m.Tensors[i].Data = nil // so that the constants can replace it with a packed form
		}
	}
	declared, err := declared(m)
	if err != nil {
		return nil, err
	}
	if len(declared) == 0 {
		return nil, errors.New("the model has no inputs, so it cannot be served")
	}
	for _, open := range openSizes(declared) {
		if err = l.analyze(declared, open); err == nil {
			return l, nil
		}
	}
	return nil, err
}

// openSizes returns pairs of trial sizes for the dynamic dimensions other than the batch dimension, such as
// sequence length or image size. Translating a model with both sizes of a pair shows which output dimensions vary.
// No single pair works for all models, because kernel sizes and maximum sequence lengths restrict the sizes that a
// model accepts.
func openSizes(declared []onnx.Value) [][2]int {
	for _, v := range declared {
		for i, d := range v.Shape {
			if i > 0 && d.Name != "" {
				return [][2]int{{32, 64}, {8, 16}, {1, 2}, {224, 256}}
			}
		}
	}
	return [][2]int{{1, 1}}
}

// analyze determines the model's output shapes and whether its rows can be batched (see batchMode). It does so by
// translating the ONNX graph to a program for several trial input sizes. The argument open holds two sizes to try
// for dynamic dimensions other than the batch dimension.
func (l *loaded) analyze(declared []onnx.Value, open [2]int) error {
	if rows := rowsOf(declared); rows != 0 {
		two, err := l.translate(declared, 2, open[0])
		if err == nil && two.Apart {
			three, err := l.translate(declared, 3, open[0])
			if err == nil && three.Apart && three.SameRows(two) {
				l.mode = batched
				return l.declare(declared, two, open)
			}
		}
		if rows == 1 || err != nil && rows == serving.Open {
			one, err := l.translate(declared, 1, open[0])
			if err == nil && !slices.ContainsFunc(one.Out, func(v translate.Value) bool { return len(v.Shape) == 0 || v.Shape[0] != 1 }) {
				l.mode = single
				return l.declare(declared, one, open)
			}
		}
	}
	l.mode = whole
	p, err := l.translate(declared, 0, open[0])
	if errors.As(err, new(*translate.UnknownError)) {
		l.mode = perRequest
		return l.useDeclaredShapes(declared)
	}
	if err != nil {
		return err
	}
	return l.declare(declared, p, open)
}

// rowsOf returns the size of the first (batch) dimension of the declared inputs, which may be serving.Open. It
// returns 0 unless all inputs have the same size there.
func rowsOf(declared []onnx.Value) int {
	rows := 0
	for i, v := range declared {
		if len(v.Shape) == 0 {
			return 0
		}
		size := v.Shape[0].Size
		if v.Shape[0].Name != "" {
			size = serving.Open
		}
		if i > 0 && size != rows {
			return 0
		}
		rows = size
	}
	return rows
}

// translate converts the ONNX graph to a program with fixed shapes. rows is the batch size, and the argument open
// is the size to use for all other dynamic dimensions. If rows is 0, the batch size is the declared first
// dimension, or 2 if that is dynamic.
func (l *loaded) translate(declared []onnx.Value, rows, open int) (*translate.Program, error) {
	return translate.Translate(l.onnx, l.constants, sized(declared, rows, open), rows)
}

func sized(declared []onnx.Value, rows, open int) []translate.Input {
	in := make([]translate.Input, len(declared))
	for i, v := range declared {
		in[i] = translate.Input{Name: v.Name, Type: v.Type, Shape: make(op.Shape, len(v.Shape))}
		for k, d := range v.Shape {
			switch {
			case k == 0 && rows > 0:
				in[i].Shape[k] = rows
			case k == 0 && d.Name != "":
				in[i].Shape[k] = 2
			case d.Name != "":
				in[i].Shape[k] = open
			default:
				in[i].Shape[k] = d.Size
			}
		}
	}
	return in
}

// declare sets l.inputs and l.outputs from the model's declared inputs and from p, the model translated with the
// size open[0] for its dynamic dimensions. To find the output dimensions that are dynamic, it translates the model
// again with other input sizes and compares the output shapes.
func (l *loaded) declare(declared []onnx.Value, p *translate.Program, open [2]int) error {
	l.inputs, l.outputs = specs(declared, l.mode != whole), nil
	for _, t := range p.Tensors {
		l.weights[unsafe.SliceData(t.Data)] = true
	}
	other := p
	if l.mode == whole && rowsOf(declared) == serving.Open || open[0] != open[1] {
		rows := map[batchMode]int{batched: 2, single: 1, whole: 0}[l.mode]
		if l.mode == whole && rowsOf(declared) == serving.Open {
			rows = 3
		}
		var err error
		if other, err = l.translate(declared, rows, open[1]); err != nil {
			return err
		}
	}
	for i, o := range l.onnx.Outputs {
		v, t := p.Out[i], other.Out[i]
		typ, ok := types[v.Type]
		if !ok {
			return fmt.Errorf("output %s is %v, which is not supported", o.Name, v.Type)
		}
		s := serving.Spec{Name: o.Name, Type: typ, Shape: append([]int{}, v.Shape...)}
		for k := range s.Shape {
			if k == 0 && l.mode != whole || len(t.Shape) != len(v.Shape) || t.Shape[k] != v.Shape[k] {
				s.Shape[k] = serving.Open
			}
		}
		l.outputs = append(l.outputs, s)
	}
	return nil
}

// specs converts a model's declared inputs or outputs to specs. If rows is true, the first dimension becomes
// dynamic (serving.Open).
func specs(declared []onnx.Value, rows bool) (list []serving.Spec) {
	for _, v := range declared {
		s := serving.Spec{Name: v.Name, Type: types[v.Type], Shape: []int{}}
		for i, d := range v.Shape {
			size := d.Size
			if d.Name != "" || i == 0 && rows {
				size = serving.Open
			}
			s.Shape = append(s.Shape, size)
		}
		list = append(list, s)
	}
	return list
}

// useDeclaredShapes takes the output shapes from the model's declaration, because they cannot be inferred without a
// request.
func (l *loaded) useDeclaredShapes(declared []onnx.Value) error {
	known := translate.Known()
	for _, n := range l.onnx.Nodes {
		if _, ok := slices.BinarySearch(known, n.Op); !ok {
			return fmt.Errorf("node %s (%s): the operator %s is not supported", n.Name, n.Op, n.Op)
		}
	}
	l.inputs, l.outputs = specs(declared, false), specs(l.onnx.Outputs, false)
	for i, s := range l.outputs {
		if s.Type == "" {
			return fmt.Errorf("output %s is %v, which is not supported", s.Name, l.onnx.Outputs[i].Type)
		}
	}
	return nil
}

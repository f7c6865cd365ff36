package graph

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"unsafe"
	"weak"

	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

const (
	// maxWatchedElements is the size up to which a tensor that the user's build function has just created is
	// checked for later in-place writes.
	maxWatchedElements = 1 << 16
	// maxWatches limits the number of tensors that are checked for in-place writes, per variable.
	maxWatches = 8
)

// bindings connects the nodes from all calls of the user's build function to the model's memory, so that
// gorgonia.Let and gorgonia.Read work on the nodes of any call. It doesn't keep old graphs alive.
type bindings struct {
	mu        sync.Mutex
	variables []*variable
	holders   []holder
	readers   map[readKey][]weak.Pointer[G.Value]
}

// variable is a leaf node that the user's Net doesn't list as an input, parameter or state. There are two kinds. A
// shared variable is independent of the batch size, and is stored as one of the model's states. A local variable
// depends on the batch size, like the initial state of a recurrent network, and exists once per batch size.
type variable struct {
	name    string
	rows    int // the batch size of a local variable; 0 for a shared one
	data    []float32
	value   G.Value // the value that its nodes are bound to
	refresh func()  // updates value from data, or is nil
	unset   bool    // build gives it no value, and data is NaN until Let does
	changed bool    // Let has changed it since the last pass
	initial *byte   // memory of the value that the first call of build gave it
	watches []watch
}

// watch is a tensor that the user's program has bound to a variable and may still write to, with the checksum that
// detects such writes.
type watch struct {
	tensor *tensor.Dense
	digest uint32
}

// holder records a node and the value that this package bound it to. If the node later has another value, the
// user's program has called G.Let on it.
type holder struct {
	node     weak.Pointer[G.Node]
	value    G.Value
	variable *variable // nil for a parameter or a state
}

// storable reports whether a leaf can be kept as float32.
func storable(n *G.Node) bool {
	if n.Dtype() == tensor.Float32 || !isInteger(n) {
		return n.Dtype() == tensor.Float32
	}
	_, err := initialValue(n)
	return err == nil
}

// initialValue returns a copy of a leaf's value, or NaNs if it has none.
func initialValue(n *G.Node) ([]float32, error) {
	data := make([]float32, n.Shape().TotalSize())
	if n.Value() != nil {
		return data, assign(data, n.Name(), n.Value())
	}
	for i := range data {
		data[i] = float32(math.NaN())
	}
	return data, nil
}

// assign copies v to data.
func assign(data []float32, name string, v G.Value) error {
	if wide, ok := v.(*G.F64); ok { // Let doesn't check the type of a Go number, and 0.5 is a float64
		v = G.NewF32(float32(*wide))
	}
	values, err := asFloats(v)
	if err != nil {
		return fmt.Errorf("the value of %s %w", name, err)
	}
	if len(values) != len(data) {
		return fmt.Errorf("the value of %s has %d elements, want %d", name, len(values), len(data))
	}
	copy(data, values)
	return nil
}

// addWeight binds a parameter or a state to its memory.
func (b *bindings) addWeight(n *G.Node, data []float32) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hold(n, dense(n.Shape(), data), nil)
}

// addShared binds the leaf n to data, the memory of the model state that stores it. The leaf must be a variable
// that does not depend on the batch size.
func (b *bindings) addShared(n *G.Node, data []float32) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	v := b.find(n, 0)
	v.use(n, data)
	return b.hold(n, v.value, v)
}

// addLocal binds the leaf n, a variable that depends on the batch size, to its memory for the given batch size. It
// returns that memory, which it allocates on first use.
func (b *bindings) addLocal(n *G.Node, rows int) ([]float32, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	v := b.find(n, rows)
	if v.data == nil {
		data, err := initialValue(n)
		if err != nil {
			return nil, err
		}
		v.use(n, data)
	}
	return v.data, b.hold(n, v.value, v)
}

// addByName binds each leaf of a graph for the given row count to the variable with the same name and size, if any.
func (b *bindings) addByName(leaves G.Nodes, rows int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range leaves {
		i := slices.IndexFunc(b.variables, func(v *variable) bool {
			return v.name == givenName(n) && (v.rows == 0 || v.rows == rows) && len(v.data) == n.Shape().TotalSize()
		})
		if i < 0 || !n.IsVar() {
			continue
		}
		if err := b.hold(n, b.variables[i].value, b.variables[i]); err != nil {
			return err
		}
	}
	return nil
}

func (b *bindings) hasLocals() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.variables, func(v *variable) bool { return v.rows > 0 })
}

// find returns the variable for the leaf n and the given batch size, and creates it if necessary. The batch size is
// 0 for a variable that doesn't depend on it. If the user's build function has bound a tensor to n, find may start
// watching that tensor for in-place writes.
func (b *bindings) find(n *G.Node, rows int) *variable {
	i := slices.IndexFunc(b.variables, func(v *variable) bool { return v.name == n.Name() && v.rows == rows })
	if i < 0 {
		i = len(b.variables)
		b.variables = append(b.variables, &variable{name: n.Name(), rows: rows, unset: n.Value() == nil})
	}
	v := b.variables[i]
	if t, ok := n.Value().(*tensor.Dense); ok {
		outside := unsafe.SliceData(t.Raw) == v.initial // it was created outside build, so the program holds it
		if outside || t.DataSize() <= maxWatchedElements {
			v.watch(t)
		}
		if v.initial == nil {
			v.initial = unsafe.SliceData(t.Raw)
		}
	}
	return v
}

// use makes data the variable's memory.
func (v *variable) use(n *G.Node, data []float32) {
	if unsafe.SliceData(data) == unsafe.SliceData(v.data) {
		return
	}
	v.data = data
	v.value, v.refresh = valueOver(n, data)
	if n.IsScalar() && v.refresh == nil {
		v.value = (*G.F32)(&data[0])
	}
}

func (v *variable) watch(t *tensor.Dense) {
	if slices.ContainsFunc(v.watches, func(w watch) bool { return &w.tensor.Raw[0] == &t.Raw[0] }) {
		return
	}
	if len(v.watches) == maxWatches {
		v.watches = slices.Delete(v.watches, 1, 2)
	}
	v.watches = append(v.watches, watch{t, kernels.CRC32C(0, t.Raw)})
}

func (b *bindings) hold(n *G.Node, value G.Value, v *variable) error {
	if err := G.Let(n, value); err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	b.holders = append(b.holders, holder{weak.Make(n), value, v})
	return nil
}

// collect copies into the variables the values that Let has bound to their nodes, and any later writes to those
// tensors.
func (b *bindings) collect() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, v := range b.variables {
		for i, w := range v.watches {
			digest := kernels.CRC32C(0, w.tensor.Raw)
			if digest == w.digest {
				continue
			}
			if err := assign(v.data, v.name, w.tensor); err != nil {
				return err
			}
			v.watches[i].digest = digest
		}
	}
	b.holders = slices.DeleteFunc(b.holders, func(h holder) bool { return h.node.Value() == nil })
	for i := range b.holders {
		if err := b.holders[i].collect(); err != nil {
			return err
		}
	}
	return nil
}

func (h *holder) collect() error {
	n, v := h.node.Value(), h.variable
	if n == nil || n.Value() == h.value || n.Value() == nil {
		return nil
	}
	if v == nil {
		return fmt.Errorf("G.Let can't change %s, which is in Net.Params or Net.States: "+
			"give the value in build, or copy it into the model's Params or Buffers", n.Name())
	}
	if err := assign(v.data, v.name, n.Value()); err != nil {
		return err
	}
	v.changed, v.watches = true, nil
	if t, ok := n.Value().(*tensor.Dense); ok {
		v.watch(t)
	}
	h.value = v.value
	return G.Let(n, v.value)
}

// prepare applies the user's G.Let calls and in-place writes to the variables, before a pass over a graph with the
// given batch size. It fails if a variable has no value, or was set for another batch size.
func (b *bindings) prepare(rows int) error {
	if err := b.collect(); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, v := range b.variables {
		used := v.rows == 0 || v.rows == rows
		switch {
		case !used && v.changed:
			return fmt.Errorf("G.Let was called on %s in a graph for another batch size, and that node depends on the batch size: "+
				"list it in Net.Inputs, %s", v.name, orOwnLoop)
		case used && v.unset && math.IsNaN(float64(v.data[0])):
			return fmt.Errorf("%s has no value: bind one with G.Let before the first step", v.name)
		case used && v.refresh != nil:
			v.refresh()
		}
		v.changed = false
	}
	return nil
}

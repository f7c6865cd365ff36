package dist

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/internal/resident"
	G "gorgonia.org/gorgonia"
)

// state lists the live variables and solvers of the user's program, which snapshots copy. Entries are named in the
// order in which the program registers them, so they have the same names in every process.
type state struct {
	variables []*variable
	byName    []*variable // the order of snapshots, because a program may take its weights from a map
	names     map[string]bool
	solvers   []*Solver
	resident  resident.Store // what a GPU holds of them and of their snapshot

	gradientsReady int // counts the gradients that machines have completed

	operators  map[G.Op]bool    // stateful operators found in the variables' graphs
	statistics []kernels.Vector // the batch norms' running statistics, which each rank updates from its own batch
	dropouts   []*rand.PCG
	noise      rand.PCG // for the dropouts and random nodes of compiled machines

	generators generators // for Batch.Rand
}

// variable is a weight, or a value that the program has passed to Keep.
type variable struct {
	worker.Tensor
	// The node that the memory was bound to, if any. Programs that rebuild their graph give old nodes back
	// to gorgonia's pool, so the node is used only while its graph and its name are unchanged.
	node     *G.Node
	graph    *G.ExprGraph
	nodeName string

	machine *graph.Machine // has computed a gradient since the last update, or nil
	readyAt int            // the value of state.gradientsReady at that time
}

// Keep adds variables to the job's state. The state is broadcast from rank 0, sent to replacement ranks, and saved
// in checkpoints. Use Keep for frozen weights, weight averages, and the state of a custom solver. Every rank must
// update these variables in the same way.
//
// A variable is a *G.Node, G.Nodes, []G.ValueGrad or G.Value of float32 or float64, a []float32 or []float64,
// a *float32, *float64, *int or *bool, or a slice of any of these. Its size must not change. Call Keep outside the
// loop, in the same order on all ranks.
func (j *Job) Keep(variables ...any) {
	if j.loop != nil {
		j.refuse("job.Keep was called inside a loop over job.Batches: call it before the loop")
	}
	for _, v := range variables {
		if _, err := j.state.register(v); err != nil {
			j.refuse("job.Keep: %v", err)
		}
	}
}

// register adds a value of any type that Keep accepts. Memory that is already registered is not added again.
func (st *state) register(x any) ([]*variable, error) {
	var data kernels.Vector
	switch x := x.(type) {
	case G.Nodes:
		return st.register(G.NodesToValueGrads(x))
	case []*G.Node:
		return st.register(G.NodesToValueGrads(x))
	case G.ValueGrad:
		return st.register([]G.ValueGrad{x})
	case []G.ValueGrad:
		return st.registerWeights(x)
	case G.Value:
		if data = vector(x); data.Len() > 0 {
			return []*variable{st.add("tensor", x.Shape(), data)}, nil
		}
	case []float32:
		data = kernels.Of(x)
	case []float64:
		data = kernels.Of(x)
	case *float32:
		data = kernels.Of(unsafe.Slice(x, 1))
	case *float64:
		data = kernels.Of(unsafe.Slice(x, 1))
	case *int:
		data = kernels.Of(unsafe.Slice((*byte)(unsafe.Pointer(x)), unsafe.Sizeof(*x)))
	case *bool:
		data = kernels.Of(unsafe.Slice((*byte)(unsafe.Pointer(x)), 1))
	default:
		if list := reflect.ValueOf(x); list.Kind() == reflect.Slice && list.Len() > 0 {
			return st.registerElements(list)
		}
	}
	if data.Len() == 0 {
		return nil, fmt.Errorf("got a %T that is empty or of the wrong type: want nodes, a tensor, a pointer to a number, "+
			"or a slice of floats (without &) that has its final length", x)
	}
	return []*variable{st.add(keptName, []int{data.Len()}, data)}, nil
}

func (st *state) registerElements(list reflect.Value) (all []*variable, err error) {
	for i := range list.Len() {
		registered, err := st.register(list.Index(i).Interface())
		if err != nil {
			return nil, fmt.Errorf("element %d of a %v: %w", i, list.Type(), err)
		}
		all = append(all, registered...)
	}
	return all, nil
}

func (st *state) registerWeights(weights []G.ValueGrad) (registered []*variable, err error) {
	st.refresh()
	for i, w := range weights {
		value := w.Value()
		if value == nil {
			return nil, fmt.Errorf("%s has no value: create it with G.WithInit or G.WithValue", describe(w, i))
		}
		data := vector(value)
		if data.Len() == 0 {
			return nil, fmt.Errorf("%s is %v: want float32 or float64", describe(w, i), value.Dtype())
		}
		v := st.add(nameOf(w), value.Shape(), data)
		if n, ok := w.(*G.Node); ok {
			v.node, v.graph, v.nodeName = n, n.Graph(), n.Name()
		}
		registered = append(registered, v)
	}
	return registered, nil
}

// add returns the registered variable whose memory is data. If there is none, it registers one under a unique form
// of name.
func (st *state) add(name string, shape []int, data kernels.Vector) *variable {
	if v := st.find(data); v != nil {
		return v
	}
	unique := name
	for n := 2; st.names[unique]; n++ {
		unique = name + "#" + strconv.Itoa(n)
	}
	if st.names == nil {
		st.names = map[string]bool{}
	}
	st.names[unique] = true
	v := &variable{Tensor: worker.Tensor{Name: unique, Shape: shapeOf(shape, data), Data: data}}
	st.variables = append(st.variables, v)
	i, _ := slices.BinarySearchFunc(st.byName, v, compareNames)
	st.byName = slices.Insert(st.byName, i, v)
	return v
}

func compareNames(a, b *variable) int { return strings.Compare(a.Name, b.Name) }

// find returns the registered variable whose memory is data, or nil.
func (st *state) find(data kernels.Vector) *variable {
	for _, v := range st.variables {
		if v.is(data) {
			return v
		}
	}
	return nil
}

// is reports whether data is the variable's memory.
func (v *variable) is(data kernels.Vector) bool {
	return len(v.Data.Bytes) == len(data.Bytes) && unsafe.SliceData(v.Data.Bytes) == unsafe.SliceData(data.Bytes)
}

// bound reports whether the variable has a gorgonia node that is still valid: it has a value, and its graph and
// name are unchanged.
func (v *variable) bound() bool {
	return v.node != nil && v.node.Graph() == v.graph && v.node.Name() == v.nodeName && v.node.Value() != nil
}

// refresh updates each variable's memory if the user's program has bound its node to another tensor with G.Let.
func (st *state) refresh() {
	for _, v := range st.variables {
		if !v.bound() {
			continue
		}
		if data := vector(v.node.Value()); data.Type == v.Data.Type && data.Len() == v.Data.Len() {
			v.Data = data
		}
	}
}

// appendTensors appends the variables and solver state that a snapshot holds. The tensors alias the program's live
// memory, which is stale for moments that are resident on a GPU.
func (st *state) appendTensors(all []worker.Tensor) []worker.Tensor {
	st.refresh()
	for _, v := range st.byName {
		all = append(all, v.Tensor)
	}
	for _, s := range st.solvers {
		all = s.appendTensors(all)
	}
	return all
}

// load moves a snapshot's tensors from rest into the program's variables and solvers. It loads every tensor whose name, type
// and shape match, and returns an error for the first mismatch.
// Gradients that the snapshot lacks become zero. resumed says whether the snapshot is from another run.
func (st *state) load(rest map[string]worker.Tensor, resumed bool) (err error) {
	st.refresh()
	st.restoreGradients(rest)
	for _, v := range st.variables {
		t, ok := rest[v.Name]
		delete(rest, v.Name)
		switch {
		case ok && t.Data.Type == v.Data.Type && slices.Equal(t.Shape, v.Shape):
			copy(v.Data.Bytes, t.Data.Bytes)
		case ok:
			err = cmp.Or(err, fmt.Errorf("%s is %v%v in this process, and %v%v in the job", v.Name, v.Data.Type, v.Shape, t.Data.Type, t.Shape))
		default:
			err = cmp.Or(err, fmt.Errorf("this process has %s, and the job does not", v.Name))
		}
	}
	for _, s := range st.solvers {
		err = cmp.Or(err, s.load(rest, resumed))
	}
	if len(rest) > 0 {
		err = cmp.Or(err, fmt.Errorf("the job has %s, and this process does not", slices.Min(slices.Collect(maps.Keys(rest)))))
	}
	return err
}

func indexByName(tensors []worker.Tensor) map[string]worker.Tensor {
	index := make(map[string]worker.Tensor, len(tensors))
	for _, t := range tensors {
		index[t.Name] = t
	}
	return index
}

// vector returns the memory of a float32 or float64 value. It is empty for any other value.
func vector(v G.Value) kernels.Vector { return inside.Vector(v) }

// shapeOf returns a copy of shape if that has as many elements as data. Otherwise, as for a strided view of a
// larger tensor, it returns the flat shape of data.
func shapeOf(shape []int, data kernels.Vector) []int {
	size := 1
	for _, n := range shape {
		size *= n
	}
	if size != data.Len() {
		return []int{data.Len()}
	}
	return append([]int{}, shape...)
}

// nameOf returns a name for a weight that cannot collide with the names of solver state or extra tensors.
func nameOf(w G.ValueGrad) string {
	named, ok := w.(G.Namer)
	if !ok || strings.HasPrefix(named.Name(), "%!s(") { // how gorgonia prints a node without a name
		return "unnamed"
	}
	name := strings.ToValidUTF8(named.Name(), "?")
	if strings.HasPrefix(name, solverPrefix) || strings.HasPrefix(name, extraPrefix) {
		return "node." + name
	}
	return name
}

// describe returns a name for the learnable w, a solver's i-th parameter, for use in error messages.
func describe(w G.ValueGrad, i int) string {
	return fmt.Sprintf("learnable %d (%s)", i, nameOf(w))
}

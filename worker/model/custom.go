package model

import (
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Layers returns the network that was passed to Of. It reports false if the model was created in another way.
func (m *Model) Layers() (nn.Net, bool) {
	if m.network == nil {
		return nn.Net{}, false
	}
	return m.network.Net, true
}

// CustomOperators returns the type names of the user-defined operators that the outputs depend on. A model with
// such an operator cannot be exported.
func (m *Model) CustomOperators() (names []string) {
	builtIn := reflect.TypeFor[op.Op]().PkgPath()
	fromONNX := strings.TrimSuffix(builtIn, "op") + "translate" // these operators are exported as their original ONNX nodes
	for _, o := range m.applied {
		t := reflect.TypeOf(o)
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.PkgPath() != builtIn && t.PkgPath() != fromONNX && !slices.Contains(names, t.String()) {
			names = append(names, t.String())
		}
	}
	return names
}

// operators returns the operators that n depends on, including its own.
func (n *node) operators() (list []op.Op) {
	seen := map[*node]bool{n: true}
	for queue := []*node{n}; len(queue) > 0; queue = queue[1:] {
		if queue[0].op != nil {
			list = append(list, queue[0].op)
		}
		for _, in := range queue[0].in {
			if !seen[in] {
				seen[in], queue = true, append(queue, in)
			}
		}
	}
	return list
}

package model

import (
	"reflect"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// Layers returns the network that Of was given. It reports false for any other model.
func (m *Model) Layers() (nn.Net, bool) {
	if m.network == nil {
		return nn.Net{}, false
	}
	return m.network.Net, true
}

// CustomOperators returns the types of the program's own operators that the outputs depend on. A model
// that has one can't be exported.
func (m *Model) CustomOperators() (names []string) {
	builtIn := reflect.TypeFor[op.Op]().PkgPath()
	fromONNX := strings.TrimSuffix(builtIn, "op") + "translate" // exported as the nodes of their file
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

// operators returns the operators that n is computed by.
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

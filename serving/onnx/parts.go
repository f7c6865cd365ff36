package onnx

import "slices"

// Reads returns the names that a node depends on: its inputs and every name that its subgraphs read.
func (n *Node) Reads() []string {
	names := slices.Clone(n.In)
	for _, a := range n.Attributes {
		if inner, ok := a.Value.(*Model); ok {
			for i := range inner.Nodes {
				names = append(names, inner.Nodes[i].Reads()...)
			}
			for _, v := range inner.Outputs {
				names = append(names, v.Name)
			}
		}
	}
	return names
}

// Until returns a model that computes only the given output, with just the nodes and tensors it needs. These share
// memory with m.
func (m *Model) Until(output Value) *Model {
	part := *m
	part.Outputs, part.Nodes = []Value{output}, nil
	needed := map[string]bool{output.Name: true}
	for _, n := range slices.Backward(m.Nodes) {
		if slices.ContainsFunc(n.Out, func(name string) bool { return name != "" && needed[name] }) {
			part.Nodes = append(part.Nodes, n)
			for _, name := range n.Reads() {
				needed[name] = true
			}
		}
	}
	slices.Reverse(part.Nodes)
	part.Tensors = slices.DeleteFunc(slices.Clone(m.Tensors), func(t Tensor) bool { return !needed[t.Name] })
	return &part
}

// Renamed returns a copy of m in which the name of every value, including those in subgraphs, is replaced by
// to(name). Tensor data is shared with m.
func (m *Model) Renamed(to func(name string) string) *Model {
	all := func(names []string) []string {
		names = slices.Clone(names)
		for i, name := range names {
			if name != "" {
				names[i] = to(name)
			}
		}
		return names
	}
	r := *m
	r.Inputs, r.Outputs, r.Nodes, r.Tensors = slices.Clone(m.Inputs), slices.Clone(m.Outputs), slices.Clone(m.Nodes), slices.Clone(m.Tensors)
	for _, list := range [][]Value{r.Inputs, r.Outputs} {
		for i := range list {
			list[i].Name = to(list[i].Name)
		}
	}
	for i := range r.Tensors {
		r.Tensors[i].Name = to(r.Tensors[i].Name)
	}
	for i := range r.Nodes {
		n := &r.Nodes[i]
		n.In, n.Out, n.Attributes = all(n.In), all(n.Out), slices.Clone(n.Attributes)
		for k, a := range n.Attributes {
			if inner, ok := a.Value.(*Model); ok {
				n.Attributes[k].Value = inner.Renamed(to)
			}
		}
	}
	return &r
}

package imported

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// lift converts float32 Constant nodes to ONNX initializers, so that they can be trained. It does so only if the
// model has no float32 initializers, which means that the exporter stored all weights as Constant nodes.
func lift(m *onnx.Model) {
	if slices.ContainsFunc(m.Tensors, func(t onnx.Tensor) bool { return t.Type == onnx.Float32 }) {
		return
	}
	m.Nodes = slices.DeleteFunc(m.Nodes, func(n onnx.Node) bool {
		t, ok := n.Attribute("value").(onnx.Tensor)
		if ok = ok && n.Op == "Constant" && t.Type == onnx.Float32; ok {
			t.Name = n.Out[0]
			m.Tensors = append(m.Tensors, t)
		}
		return ok
	})
}

// untie gives each weight its own tensor. When weights happen to be equal, such as zero biases, PyTorch exports one
// tensor and an Identity node for each duplicate.
func untie(m *onnx.Model) {
	m.Nodes = slices.DeleteFunc(m.Nodes, func(n onnx.Node) bool {
		if n.Op != "Identity" || len(n.In) != 1 || n.Out[0] == "" || strings.HasPrefix(n.Out[0], "/") || m.Producer != "pytorch" {
			return false
		}
		t := m.Tensor(n.In[0])
		if t == nil || t.Type != onnx.Float32 {
			return false
		}
		m.Tensors = append(m.Tensors, onnx.Tensor{Name: n.Out[0], Type: t.Type, Shape: t.Shape, Data: t.Data})
		return true
	})
}

// numbered matches the names that exporters generate for weights that they have transposed or folded.
var numbered = regexp.MustCompile(`^(onnx::\w+_|val_|_v_)?\d+$`)

// nameWeights renames the weights that have exporter-generated names, such as onnx::MatMul_12, after their layers,
// so that a layer's name matches all of its weights. It returns a map from the new names to the original ones.
func nameWeights(m *onnx.Model) map[string]string {
	tensor, taken := make(map[string]bool), make(map[string]bool)
	for _, t := range m.Tensors {
		tensor[t.Name], taken[t.Name] = t.Type == onnx.Float32, true
	}
	for _, v := range m.Inputs {
		taken[v.Name] = true
	}
	for _, v := range m.Outputs {
		tensor[v.Name] = false
	}
	biased := make(map[string]string) // the layer whose bias is added to a value
	for _, n := range m.Nodes {
		for i, in := range n.In {
			if layer, ok := strings.CutSuffix(in, ".bias"); ok && n.Op == "Add" && len(n.In) == 2 {
				biased[n.In[1-i]] = layer
			}
		}
		for _, out := range n.Out {
			taken[out] = true
		}
	}
	to, was := make(map[string]string), make(map[string]string)
	for _, n := range m.Nodes {
		layer := biased[n.Out[0]]
		if layer == "" {
			layer = layerOf(n.Name)
		}
		for i, in := range n.In {
			if layer == "" || !tensor[in] || to[in] != "" || !numbered.MatchString(in) {
				continue
			}
			names := []string{layer + "." + in}
			if slices.Contains(layers, n.Op) && (i == 1 || i == 2) {
				names = slices.Insert(names, 0, layer+[]string{1: ".weight", 2: ".bias"}[i])
			}
			if k := slices.IndexFunc(names, func(name string) bool { return !taken[name] }); k >= 0 {
				to[in], was[names[k]], taken[names[k]] = names[k], in, true
			}
		}
	}
	*m = *m.Renamed(func(name string) string { return or(to, name) })
	return was
}

// or returns names[name], or name if there is no such entry.
func or(names map[string]string, name string) string {
	if other, ok := names[name]; ok {
		return other
	}
	return name
}

// layerOf returns the PyTorch module path in a node's name, such as layer1.0.conv1 for /layer1/layer1.0/conv1/Conv.
func layerOf(node string) string {
	parts := strings.Split(node, "/")
	if parts[0] != "" || len(parts) < 3 {
		return ""
	}
	var path []string
	for _, part := range parts[1 : len(parts)-1] {
		if n := len(path); n > 0 && strings.HasPrefix(part, path[n-1]+".") {
			path = path[:n-1]
		}
		path = append(path, part)
	}
	return strings.Join(path, ".")
}

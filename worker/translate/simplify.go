package translate

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// A simplifier fuses patterns of ONNX nodes into single operators. It matches each pattern backward from its last
// node. Nodes that are left without readers are then removed.
type simplifier struct {
	made      map[string]*onnx.Node
	constants map[string]onnx.Tensor
	uses      map[string]int
	more      []onnx.Tensor // constants that the fused nodes introduce
}

// Simplify returns an equivalent of m with fewer nodes. It fuses the GELU and layer norm patterns that exporters
// emit for older opsets, and folds batch norms into the preceding convolutions.
func Simplify(m *onnx.Model) *onnx.Model { return simplify(m, true) }

// Join returns an equivalent of m in which GELU and layer norm patterns are fused, for a model that will be
// trained. Unlike Simplify, it does not fold batch norms, so each weight keeps its name and values.
func Join(m *onnx.Model) *onnx.Model { return simplify(m, false) }

func simplify(m *onnx.Model, fold bool) *onnx.Model {
	s := &simplifier{made: make(map[string]*onnx.Node), constants: make(map[string]onnx.Tensor), uses: uses(m)}
	for _, t := range m.Tensors {
		s.constants[t.Name] = t
	}
	joins := []func(n *onnx.Node) *onnx.Node{s.gelu, s.layerNorm}
	if fold {
		joins = append(joins, s.filter)
	}
	small := *m
	small.Nodes = slices.Clone(m.Nodes)
	for i := range small.Nodes {
		n := &small.Nodes[i]
		if t, ok := n.Attribute("value").(onnx.Tensor); ok && n.Op == "Constant" && len(n.Out) == 1 {
			s.constants[n.Out[0]] = t
		}
		for _, join := range joins {
			if one := join(n); one != nil {
				one.Name, one.Out = n.Name, n.Out
				*n = *one
				break
			}
		}
		for _, out := range n.Out {
			s.made[out] = n
		}
	}
	small.Nodes = liveNodes(&small)
	left := uses(&small)
	for _, v := range m.Inputs { // keep the initializers that are defaults for inputs
		left[v.Name]++
	}
	small.Tensors = slices.DeleteFunc(slices.Concat(m.Tensors, s.more), func(t onnx.Tensor) bool { return left[t.Name] == 0 })
	return &small
}

// liveNodes returns the nodes of m without those whose results are unused.
func liveNodes(m *onnx.Model) []onnx.Node {
	count := uses(m)
	kept := make([]onnx.Node, 0, len(m.Nodes))
	for _, n := range slices.Backward(m.Nodes) {
		if slices.ContainsFunc(n.Out, func(name string) bool { return count[name] > 0 }) {
			kept = append(kept, n)
			continue
		}
		for _, in := range n.In {
			count[in]--
		}
	}
	slices.Reverse(kept)
	return kept
}

// by returns the node that produces the named value, if it has the given operator and at least the given number of
// operands. Otherwise it returns nil.
func (s *simplifier) by(name, operator string, operands int) *onnx.Node {
	if n := s.made[name]; n != nil && n.Op == operator && len(n.In) >= operands {
		return n
	}
	return nil
}

// number returns the value of name, if it is a float32 scalar constant.
func (s *simplifier) number(name string) (float64, bool) {
	if t := s.constants[name]; t.Type == onnx.Float32 && len(t.Data) == 4 {
		return singles(t)[0], true
	}
	return 0, false
}

// is reports whether name is a constant equal to want, allowing for the rounding of exporters.
func (s *simplifier) is(name string, want float64) bool {
	x, ok := s.number(name)
	return ok && near(x, want)
}

func near(x, y float64) bool { return math.Abs(x-y) <= 1e-5*math.Abs(y) }

// singles returns the elements of a float32 constant, or nil for any other type.
func singles(t onnx.Tensor) []float64 {
	if t.Type != onnx.Float32 {
		return nil
	}
	list := make([]float64, len(t.Data)/4)
	for i := range list {
		list[i] = float64(math.Float32frombits(binary.LittleEndian.Uint32(t.Data[4*i:])))
	}
	return list
}

// factors decomposes the named value into the product of a scalar and a list of other values. It follows at most
// depth nodes backward, and does not decompose the value named x.
func (s *simplifier) factors(name, x string, depth int) (by float64, list []string) {
	if v, ok := s.number(name); ok {
		return v, nil
	}
	n := s.made[name]
	if name == x || n == nil || depth == 0 || len(n.In) != 2 {
		return 1, []string{name}
	}
	return s.factorsOf(n, x, depth)
}

func (s *simplifier) factorsOf(n *onnx.Node, x string, depth int) (by float64, list []string) {
	switch exponent, known := s.number(n.In[1]); {
	case n.Op == "Mul":
		a, left := s.factors(n.In[0], x, depth-1)
		b, right := s.factors(n.In[1], x, depth-1)
		return a * b, append(left, right...)
	case n.Op == "Div" && known:
		a, left := s.factors(n.In[0], x, depth-1)
		return a / exponent, left
	case n.Op == "Pow" && exponent == 3:
		return 1, []string{n.In[0], n.In[0], n.In[0]}
	}
	return 1, n.Out[:1]
}

// maxFactorDepth is the maximum number of nested multiplications in a pattern.
const maxFactorDepth = 4

// gelu returns a Gelu node if n ends the pattern x/2 · (1 + erf(x/√2)) or x/2 · (1 + tanh(√(2/π) · (x +
// 0.044715·x³))), with the factors in any order. Otherwise it returns nil.
func (s *simplifier) gelu(n *onnx.Node) *onnx.Node {
	if n.Op != "Mul" || len(n.In) != 2 {
		return nil
	}
	_, list := s.factorsOf(n, "", maxFactorDepth)
	for _, gate := range list {
		sum := s.by(gate, "Add", 2)
		if sum == nil {
			continue
		}
		for i, in := range sum.In[:2] {
			x, approximate := s.gated(in)
			if x == "" || !s.is(sum.In[1-i], 1) {
				continue
			}
			if by, of := s.factorsOf(n, x, maxFactorDepth); near(by, 0.5) && len(of) == 2 && slices.Contains(of, x) && slices.Contains(of, gate) {
				return &onnx.Node{Op: "Gelu", In: []string{x}, Attributes: []onnx.Attribute{{Name: "approximate", Value: approximate}}}
			}
		}
	}
	return nil
}

// gated matches the erf or tanh term of a GELU, and returns its input and the value of the approximate attribute.
func (s *simplifier) gated(name string) (x, approximate string) {
	if n := s.by(name, "Erf", 1); n != nil {
		if by, of := s.factors(n.In[0], "", 1); len(of) == 1 && near(by, math.Sqrt2/2) {
			return of[0], "none"
		}
		return "", ""
	}
	n := s.by(name, "Tanh", 1)
	if n == nil {
		return "", ""
	}
	by, of := s.factors(n.In[0], "", 1)
	if len(of) != 1 || !near(by, math.Sqrt(2/math.Pi)) {
		return "", ""
	}
	if sum := s.by(of[0], "Add", 2); sum != nil {
		for i, x := range sum.In[:2] {
			if by, of := s.factors(sum.In[1-i], x, maxFactorDepth); near(by, 0.044715) && slices.Equal(of, []string{x, x, x}) {
				return x, "tanh"
			}
		}
	}
	return "", ""
}

// layerNorm returns a LayerNormalization node if n ends the pattern (x − mean) / √(variance + ε) · gain + offset
// over the last axis. Otherwise it returns nil.
func (s *simplifier) layerNorm(n *onnx.Node) *onnx.Node {
	if n.Op != "Add" || len(n.In) != 2 {
		return nil
	}
	for i, in := range n.In {
		scaled := s.by(in, "Mul", 2)
		if scaled == nil || !s.vector(n.In[1-i]) {
			continue
		}
		for k, in := range scaled.In[:2] {
			if x, eps := s.normalised(in); x != "" && s.vector(scaled.In[1-k]) {
				return &onnx.Node{Op: "LayerNormalization", In: []string{x, scaled.In[1-k], n.In[1-i]}, Attributes: []onnx.Attribute{
					{Name: "axis", Value: int64(-1)}, {Name: "epsilon", Value: float32(eps)},
				}}
			}
		}
	}
	return nil
}

// vector reports whether name is a one-dimensional float32 constant.
func (s *simplifier) vector(name string) bool {
	t, ok := s.constants[name]
	return ok && t.Type == onnx.Float32 && len(t.Shape) == 1
}

func (s *simplifier) normalised(name string) (x string, eps float64) {
	n := s.by(name, "Div", 2)
	if n == nil {
		return "", 0
	}
	centred, root := s.by(n.In[0], "Sub", 2), s.by(n.In[1], "Sqrt", 1)
	if centred == nil || root == nil || !s.mean(centred.In[1], centred.In[0]) {
		return "", 0
	}
	sum := s.by(root.In[0], "Add", 2)
	if sum == nil {
		return "", 0
	}
	eps, ok := s.number(sum.In[1])
	variance := s.by(sum.In[0], "ReduceMean", 1)
	if !ok || variance == nil || !s.mean(sum.In[0], variance.In[0]) {
		return "", 0
	}
	square := s.made[variance.In[0]]
	if square == nil || len(square.In) != 2 || square.In[0] != n.In[0] {
		return "", 0
	}
	if square.Op == "Pow" && s.is(square.In[1], 2) || square.Op == "Mul" && square.In[1] == n.In[0] {
		return centred.In[0], eps
	}
	return "", 0
}

// mean reports whether name is the mean of x over the last axis, with keepdims set.
func (s *simplifier) mean(name, x string) bool {
	n := s.by(name, "ReduceMean", 1)
	if n == nil || n.In[0] != x || integer(n, "keepdims", 1) == 0 {
		return false
	}
	if len(n.In) > 1 {
		t := s.constants[n.In[1]]
		return t.Type == onnx.Int64 && len(t.Data) == 8 && int64(binary.LittleEndian.Uint64(t.Data)) == -1
	}
	return slices.Equal(integers(n, "axes"), []int{-1})
}

package translate

import (
	"encoding/binary"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// filter folds the BatchNormalization node n into the filters and bias of the preceding Conv. It returns the new
// Conv node, or nil if n is another operator or cannot be folded.
func (s *simplifier) filter(n *onnx.Node) *onnx.Node {
	if n.Op != "BatchNormalization" || len(n.In) != 5 || integer(n, "training_mode", 0) != 0 {
		return nil
	}
	for _, out := range n.Out[1:] {
		if s.uses[out] > 0 {
			return nil
		}
	}
	c := s.by(n.In[0], "Conv", 2)
	if c == nil || s.uses[c.Out[0]] != 1 {
		return nil
	}
	filters := s.constants[c.In[1]]
	if len(filters.Shape) == 0 {
		return nil
	}
	channels := filters.Shape[0]
	lists := [5][]float64{make([]float64, channels)} // bias; gain, offset, mean, variance
	if has(c, 2) {
		lists[0] = singles(s.constants[c.In[2]])
	}
	for i := 1; i < len(lists); i++ {
		lists[i] = singles(s.constants[n.In[i]])
	}
	for _, list := range lists {
		if len(list) != channels {
			return nil
		}
	}
	numbers, eps := singles(filters), float64(float(n, "epsilon", 1e-5))
	if len(numbers) == 0 || len(numbers)%channels != 0 {
		return nil
	}
	size := len(numbers) / channels
	biases := make([]float64, channels)
	for k := range channels {
		rate := lists[1][k] / math.Sqrt(lists[4][k]+eps)
		for i := range numbers[k*size:][:size] {
			numbers[k*size+i] *= rate
		}
		biases[k] = (lists[0][k]-lists[3][k])*rate + lists[2][k]
	}
	in := []string{c.In[0], s.constant(n.Out[0]+" filters", filters.Shape, numbers), s.constant(n.Out[0]+" bias", []int{channels}, biases)}
	return &onnx.Node{Op: "Conv", In: in, Attributes: c.Attributes}
}

// constant adds a constant to the model under an unused name, and returns that name.
func (s *simplifier) constant(name string, shape []int, numbers []float64) string {
	for s.uses[name] > 0 || s.constants[name].Type != 0 {
		name += "'"
	}
	t := onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape}
	for _, x := range numbers {
		t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(float32(x)))
	}
	s.constants[name] = t
	s.more = append(s.more, t)
	return name
}

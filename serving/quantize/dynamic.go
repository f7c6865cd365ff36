package quantize

import (
	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// dynamic rewrites matrix multiplications and convolutions to use integers. DynamicQuantizeLinear quantizes the
// input to 8 bits, and MatMulInteger or ConvInteger multiplies it by the integer weights. Multiplying by both
// scales then approximates the original result.
func (e *editor) dynamic() {
	small := make(map[string]string) // inputs that are already quantized
	for i := range e.from.Nodes {
		n := &e.from.Nodes[i]
		p, ok := e.productOf(n)
		if !ok {
			e.to.Nodes = append(e.to.Nodes, *n)
			continue
		}
		e.changed++
		whole, scales := integer8(p.weight, p.axis)
		x := small[n.In[0]]
		if x == "" {
			x = n.Name + "_quantized"
			small[n.In[0]] = x
			onnxbuild.Into(&e.to.Nodes).AddOutputs("DynamicQuantizeLinear", []string{x, x + "_scale", x + "_zero"}, []string{n.In[0]})
		}
		operator, attributes, shape := "MatMulInteger", []onnx.Attribute(nil), []int{len(scales)}
		if p.conv {
			operator, attributes, shape = "ConvInteger", n.Attributes, []int{len(scales), 1, 1}
		}
		product := e.node(n, operator, []string{x, e.tensor(whole), x + "_zero"}, attributes...)
		product = e.node(n, "Cast", []string{product}, onnx.Attribute{Name: "to", Value: int64(onnx.Float32)})
		scale := e.node(n, "Mul", []string{x + "_scale", e.tensor(floats(p.weight.Name+"_scale", scales, shape...))})
		e.finish(n, product, scale, shape)
	}
	e.copyUsedTensors()
}

// finish appends the nodes that multiply the integer product of the quantized node n by its scale and add n's bias,
// if any. The result takes the name of n's output.
func (e *editor) finish(n *onnx.Node, product, scale string, shape []int) {
	operator, in := "Mul", []string{product, scale}
	if len(n.In) > 2 && n.In[2] != "" {
		bias := n.In[2]
		if t := e.from.Tensor(bias); t != nil && len(shape) > 1 { // one value per channel
			bias = e.tensor(onnx.Tensor{Name: t.Name + "_channels", Type: t.Type, Shape: shape, Data: t.Data})
		}
		operator, in = "Add", []string{e.node(n, operator, in), bias}
	}
	onnxbuild.Into(&e.to.Nodes).Named(n.Name).AddOutputs(operator, n.Out, in)
}

package quantize

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// span is the range of an activation tensor's values, as observed during calibration. It always includes 0.
type span struct{ least, most float32 }

// scale returns the scale for 8-bit quantization of the range s: the step size that divides s into the levels 0 to
// 255. It returns 1 if the range is a single value.
func (s span) scale() float32 {
	if s.most == s.least {
		return 1
	}
	return (s.most - s.least) / 255
}

func (s span) zero() byte {
	return byte(max(0, min(255, math.RoundToEven(float64(-s.least/s.scale())))))
}

// calibrate runs m on samples and records the input ranges of its matrix multiplications and convolutions.
func calibrate(m *onnx.Model, samples [][]serving.Tensor) (map[string]span, error) {
	if len(samples) == 0 {
		return nil, errors.New("no samples to measure ranges with")
	}
	e := &editor{from: m}
	seen := make(map[string]span)
	open := *m
	open.Outputs = nil
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if _, ok := e.productOf(n); !ok {
			continue
		}
		x := n.In[0]
		if _, ok := seen[x]; ok {
			continue
		}
		seen[x] = span{}
		// Add an Identity node, because a graph input cannot be an output.
		out := fmt.Sprintf("seen_%d", len(open.Outputs))
		open.Nodes = slices.Clip(open.Nodes)
		onnxbuild.Into(&open.Nodes).Add("Identity", out, []string{x})
		open.Outputs = append(open.Outputs, onnx.Value{Name: out, Type: onnx.Float32})
	}
	if len(seen) == 0 {
		return seen, nil
	}
	run, err := engine.Load(&open)
	if err != nil {
		return nil, err
	}
	names := make(map[string]string)
	for _, n := range open.Nodes[len(m.Nodes):] {
		names[n.Out[0]] = n.In[0]
	}
	for _, batch := range samples {
		all, err := run.Run(batch)
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			s := seen[names[t.Name]]
			for _, v := range numeric.Decode[float32](t.Data) {
				if v != v || math.IsInf(float64(v), 0) {
					return nil, fmt.Errorf("the model produces %v for a sample", v)
				}
				s.least, s.most = min(s.least, v), max(s.most, v)
			}
			seen[names[t.Name]] = s
		}
	}
	return seen, nil
}

// static inserts QuantizeLinear and DequantizeLinear before matrix multiplications and convolutions. Runtimes with
// 8-bit kernels fuse this pattern, and other runtimes compute the same result in 32 bits.
func (e *editor) static(ranges map[string]span) {
	small := make(map[string]string)
	for i := range e.from.Nodes {
		n := e.from.Nodes[i]
		p, ok := e.productOf(&n)
		if !ok {
			e.to.Nodes = append(e.to.Nodes, n)
			continue
		}
		e.changed++
		whole, scales := integer8(p.weight, p.axis)
		w := e.node(&n, "DequantizeLinear", []string{e.tensor(whole), e.tensor(floats(p.weight.Name+"_scale", scales, len(scales)))},
			onnx.Attribute{Name: "axis", Value: int64(p.axis)})
		x := small[n.In[0]]
		if x == "" {
			s := ranges[n.In[0]]
			scale := e.tensor(floats(n.Name+"_input_scale", []float32{s.scale()}))
			zero := e.tensor(onnx.Tensor{Name: n.Name + "_input_zero", Type: onnx.Uint8, Shape: []int{}, Data: []byte{s.zero()}})
			x = e.node(&n, "DequantizeLinear", []string{e.node(&n, "QuantizeLinear", []string{n.In[0], scale, zero}), scale, zero})
			small[n.In[0]] = x
		}
		n.In = append([]string{x, w}, n.In[2:]...)
		e.to.Nodes = append(e.to.Nodes, n)
	}
	e.copyUsedTensors()
}

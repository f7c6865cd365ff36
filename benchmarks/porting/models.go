package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gorun-ml/gorun/worker/graph"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

const classes = 10

// model is a classifier without biases, as in gorgonia's examples.
type model struct {
	batch    int
	input    tensor.Shape // of one sample
	channels []int        // of the 3×3 convolutions, each followed by 2×2 max pooling
	widths   []int        // of the hidden dense layers
}

var models = map[string]model{
	"mlp":     {batch: 100, input: tensor.Shape{784}, widths: []int{300, 100}},
	"convnet": {batch: 32, input: tensor.Shape{1, 28, 28}, channels: []int{32, 64, 128}, widths: []int{625}},
	"deep":    {batch: 512, input: tensor.Shape{256}, widths: slices.Repeat([]int{256}, 24)},
}

// build adds the model to g, with the same initial weights in every call.
func (m model) build(g *G.ExprGraph, dtype tensor.Dtype, rows int) graph.Net {
	var params G.Nodes
	random := rand.New(rand.NewPCG(1, 1))
	weight := func(fanIn int, shape ...int) *G.Node {
		values := normal(random, tensor.Shape(shape).TotalSize(), math.Sqrt(2/float64(fanIn)))
		w := G.NodeFromAny(g, newTensor(dtype, shape, values), G.WithName(fmt.Sprintf("w%02d", len(params))))
		params = append(params, w)
		return w
	}
	dense := func(h *G.Node, width int) *G.Node {
		in := h.Shape()[1]
		return G.Must(G.Mul(h, weight(in, in, width)))
	}
	shape := append([]int{rows}, m.input...)
	x := G.NewTensor(g, dtype, len(shape), G.WithShape(shape...), G.WithName("x"))
	y := G.NewMatrix(g, dtype, G.WithShape(rows, classes), G.WithName("y"))
	h := x
	for _, out := range m.channels {
		in, ones := h.Shape()[1], []int{1, 1}
		h = G.Must(G.Conv2d(h, weight(9*in, out, in, 3, 3), tensor.Shape{3, 3}, ones, ones, ones))
		h = G.Must(G.MaxPool2D(G.Must(G.Rectify(h)), tensor.Shape{2, 2}, []int{0, 0}, []int{2, 2}))
	}
	if h.Dims() > 2 {
		h = G.Must(G.Reshape(h, tensor.Shape{rows, h.Shape().TotalSize() / rows}))
	}
	for _, width := range m.widths {
		h = G.Must(G.Rectify(dense(h, width)))
	}
	out := G.Must(G.SoftMax(dense(h, classes)))
	loss := G.Must(G.Neg(G.Must(G.Mean(G.Must(G.HadamardProd(G.Must(G.Log(out)), y))))))
	return graph.Net{Inputs: G.Nodes{x, y}, Params: params, Outputs: out, Losses: loss}
}

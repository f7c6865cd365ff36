package graph

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"slices"
	"strconv"

	"github.com/chewxy/hm"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// A Subgraph selects the part of an existing gorgonia graph to export as a model. Use it as the Net of an
// export.Trained:
//
//	export.Save("models/digits", export.Trained{Net: graph.Between(G.Nodes{x}, G.Nodes{out})})
//
// Every leaf that is not an input is a weight, and is read when the model is saved. The graph is not
// modified, and must not be running at that time. Float64 becomes float32, Dropout is left out, and
// BatchNorm uses its running statistics, or those of its last pass if gorgonia has reset them since.
//
// The model takes any number of rows if each row of the outputs depends only on the same row of the inputs.
// A weight with one value per row of the batch is then repeated: row r uses its row r modulo the batch size.
// Any other model takes exactly the shapes of the graph's inputs.
type Subgraph struct{ inputs, outputs G.Nodes }

// Between returns the subgraph that computes the outputs from the inputs. An input may be any node, such as the
// latent code of an autoencoder. If there are several inputs or outputs, they keep the names set with
// gorgonia.WithName.
func Between(inputs, outputs G.Nodes) *Subgraph {
	return &Subgraph{slices.Clone(inputs), slices.Clone(outputs)}
}

// Weights returns copies of the weights that the outputs depend on. It logs a warning if gorgonia may have changed
// the model against the intent of the program, in a way that cannot be undone.
func (s *Subgraph) Weights() (weights []checkpoint.Tensor, err error) {
	err = withGorgonia(func() error {
		c, err := s.copy()
		if err != nil {
			return err
		}
		for _, text := range c.warnings {
			log.Print("warning: ", text)
		}
		for _, w := range c.weights {
			weights = append(weights, checkpoint.Tensor{Name: w.name, Shape: w.node.Shape(), Data: kernels.Of(c.memory[w.node])})
		}
		return nil
	})
	return weights, err
}

// Build emits the subgraph to a backend. The result has the given number of rows if the subgraph supports any batch
// size.
func (s *Subgraph) Build(to nn.Backend, rows int) (built nn.Built, err error) {
	err = withGorgonia(func() error {
		c, err := s.copy()
		if err != nil {
			return err
		}
		built, err = resize(to, rows, c.replay)
		return err
	})
	return built, err
}

// inference is a float32 copy of a Subgraph, in a separate graph.
type inference struct {
	float32Graph
	inputs, weights, outputs []named
	warnings                 []string
}

func (c *inference) warn(text string) {
	if !slices.Contains(c.warnings, text) {
		c.warnings = append(c.warnings, text)
	}
}

// holdsLogSoftmax reports whether the elements of n are results of a log-softmax, possibly rearranged. G.Log(p) turns
// the softmax p itself into such a node, and leaves nothing that tells it from the result of G.LogSoftMax.
func holdsLogSoftmax(n *G.Node) bool {
	switch typeOf(n) {
	case "softmaxOp":
		return softmaxOf(stockNode{n}).Log
	case "reshapeOp", "transposeOp", "sliceOp", "concatOp", "byIndicesOp", "maxOp":
		return slices.ContainsFunc(childrenOf(n), holdsLogSoftmax)
	}
	return false
}

func (s *Subgraph) copy() (*inference, error) {
	if len(s.inputs) == 0 || len(s.outputs) == 0 || slices.Contains(slices.Concat(s.inputs, s.outputs), nil) {
		return nil, errors.New("graph.Between needs at least one input and one output, and no node may be nil")
	}
	c := &inference{float32Graph: newFloat32Graph()}
	for i, n := range s.inputs {
		if c.copies[n] != nil {
			return nil, fmt.Errorf("input %d of graph.Between is listed twice", i)
		}
		c.copies[n] = c.leaf(typeFor(n), n.Shape(), make([]float32, n.Shape().TotalSize()))
		c.inputs = append(c.inputs, named{givenName(n), c.copies[n]})
	}
	for i, n := range s.outputs {
		out, err := c.node(n)
		if err != nil {
			return nil, err
		}
		if holdsLogSoftmax(out) {
			c.warn(fmt.Sprintf("output %d of the exported model holds log-probabilities. gorgonia turns p = G.SoftMax(x) itself "+
				"into logarithms when the loss calls G.Log(p): to serve probabilities, export G.Must(G.Exp(p))", i))
		}
		name := ""
		if len(s.outputs) > 1 {
			name = givenName(n)
		}
		c.outputs = append(c.outputs, named{name, out})
	}
	return c, nil
}

func (c *inference) replay(to nn.Backend) (nn.Built, error) {
	return forward{inputs: c.inputs, params: c.weights, outputs: c.outputs, memory: c.memory}.replay(to)
}

// node returns the float32 inference copy of n, and first copies n and its operands if necessary.
func (c *inference) node(n *G.Node) (_ *G.Node, err error) {
	if c.copies[n] != nil {
		return c.copies[n], nil
	}
	operands := make(G.Nodes, len(childrenOf(n)))
	for i, child := range childrenOf(n) {
		if operands[i], err = c.node(child); err != nil {
			return nil, err
		}
	}
	var made *G.Node
	switch {
	case typeOf(n) == "randomOp":
		return nil, errors.New("the outputs depend on a random node, which an exported model can't have: list it among the inputs")
	case len(operands) == 0:
		made, err = c.stored(n)
	case typeOf(n) == "dropoutOp" && n.IsScalar():
		made = operands[0]
	case typeOf(n) == "dropoutOp": // kept, so that gorgonia merges no nodes that were distinct
		made, err = Apply(op.Dropout{P: 0.5, Layer: strconv.FormatInt(n.ID(), 10)}, operands...)
	case typeOf(n) == "BatchNormOp":
		made, err = c.batchNorm(stockNode{n}, operands[0])
	default:
		if made, err = c.operator(n, operands); errors.Is(err, errWrongValues) {
			err = fmt.Errorf("%w, so the exported model would differ from the trained one: "+
				"use graph.Apply with an operator of package op, or train with graph.New (docs/reference/operators.md)", err)
		}
	}
	c.copies[n] = made
	return made, err
}

// stored copies the leaf n, which is a weight or a constant, into the inference graph.
func (c *inference) stored(n *G.Node) (*G.Node, error) {
	if n.Value() == nil {
		return nil, fmt.Errorf("the outputs depend on %s, which has no value: list it among the inputs", describeLeaf(n))
	}
	if n.Op() == nil {
		return c.weight(cmp.Or(givenName(n), "weight"), typeFor(n), n.Shape(), n.Value())
	}
	data := make([]float32, n.Shape().TotalSize())
	return c.leaf(typeFor(n), n.Shape(), data), store(data, n.Value())
}

// weight adds a leaf with a copy of v to the inference graph, and lists it as a weight. If the name is taken, it
// gets a numeric suffix.
func (c *inference) weight(name string, t hm.Type, shape tensor.Shape, v G.Value) (*G.Node, error) {
	data := make([]float32, shape.TotalSize())
	if err := store(data, v); err != nil {
		return nil, fmt.Errorf("%s is bound to a value of shape %v: want %v", name, v.Shape(), shape)
	}
	w := named{name, c.leaf(t, shape, data)}
	for i := 1; slices.ContainsFunc(c.weights, func(other named) bool { return other.name == w.name }); i++ {
		w.name = name + "." + strconv.Itoa(i)
	}
	c.weights = append(c.weights, w)
	return w.node, nil
}

// batchNorm normalizes x with the running statistics of norm. It applies no scale or bias, because G.BatchNorm
// creates separate nodes for those.
func (c *inference) batchNorm(norm stockNode, x *G.Node) (*G.Node, error) {
	filled := func(v float32, shape ...int) *G.Node {
		t := G.TensorType{Dims: len(shape), Of: tensor.Float32}
		return c.leaf(t, shape, slices.Repeat([]float32{v}, op.Shape(shape).Size()))
	}
	rows, channels := x.Shape()[0], x.Shape()[1]
	operands := G.Nodes{x, filled(1, rows), filled(0, 3, channels), filled(1, channels), filled(0, channels)}
	mean, variance, err := c.statistics(norm)
	if err != nil {
		return nil, err
	}
	for i, v := range [][]float32{mean, variance} {
		name := []string{"batchnorm.running_mean", "batchnorm.running_var"}[i]
		w, err := c.weight(name, G.TensorType{Dims: 1, Of: tensor.Float32}, tensor.Shape{channels}, dense(tensor.Shape{channels}, v))
		if err != nil {
			return nil, err
		}
		operands = append(operands, w)
	}
	return Apply(op.BatchNorm{Eps: max(float32(norm.field("epsilon").Float()), 1e-30)}, operands...) // 0 would select the default
}

package graph

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var errNormWithoutRows = fmt.Errorf("G.BatchNorm is applied to a node whose first dimension doesn't have "+
	"the batch's rows: transpose it, %s", orOwnLoop)

// normName returns the name of a tensor of the i-th batch norm.
func normName(i int, tensor string) string { return fmt.Sprintf("batchnorm_%d.%s", i, tensor) }

// shareAffines replaces the default scale and bias of each batch norm, which G.BatchNorm creates if it is given
// nil. The defaults have the full shape of the input, so each row of a batch would have its own parameters. The
// replacements hold only the first row, and are broadcast to all rows.
func (d *description) shareAffines() error {
	if len(d.norms) == 0 {
		return nil
	}
	users := make(map[*G.Node]*G.Node) // the first consumer of each node
	for _, n := range slices.Backward(ancestors(d.roots()...)) {
		for _, child := range childrenOf(n) {
			users[child] = n
		}
	}
	for i, norm := range d.norms {
		user := norm // then the product with the scale, then the sum with the bias
		for _, affine := range [][2]string{{"_γ", "scale"}, {"_β", "bias"}} {
			if user = users[user]; user == nil {
				break
			}
			for _, n := range childrenOf(user) {
				if !n.IsVar() || !strings.HasSuffix(givenName(n), affine[0]) || !slices.Equal(n.Shape(), norm.Shape()) {
					continue
				}
				if err := d.shareRow(n, normName(i, affine[1])); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// shareRow replaces leaf n with a broadcast of a new leaf that holds the first row of n.
func (d *description) shareRow(n *G.Node, name string) error {
	values, err := initialValue(n)
	if err != nil {
		return err
	}
	shape := n.Shape()
	shape[0] = 1
	value := dense(shape, values[:shape.TotalSize()])
	row := G.NewTensor(d.graph, tensor.Float32, len(shape), G.WithShape(shape...), G.WithName(name), G.WithValue(value))
	var c chain
	all := c.broadcast(row, n.Shape()...)
	if c.err != nil {
		return c.err
	}
	replace(n, all)
	for _, list := range []G.Nodes{d.Params, d.States} {
		if i := slices.Index(list, n); i >= 0 {
			list[i] = row
		}
	}
	return nil
}

// replaceNorms replaces gorgonia's batch norms by op.BatchNorm, synchronized over all ranks. Their running
// statistics become states. strides holds the number of consecutive elements per batch row in each norm's operand,
// or is nil if that is not known yet.
func (d *description) replaceNorms(strides []stride, frozen func(name string) bool) error {
	if strides != nil && len(strides) != len(d.norms) {
		return errUnrolled("BatchNorm")
	}
	for i, n := range d.norms {
		shape := n.Shape()
		if shape[0]%d.rows != 0 {
			return errNormWithoutRows
		}
		repeats := shape[0] / d.rows
		if strides != nil {
			repeats = int(strides[i]) / shape[1:].TotalSize()
		}
		meanValue, varianceValue := n.Op().(*G.BatchNormOp).Stats()
		if values := varianceValue.(*tensor.Dense).Float32s(); largest(values) == 0 {
			for k := range values {
				values[k] = 1 // as gorgonia's machines do before they train
			}
		}
		mean := d.statistic(normName(i, "running_mean"), meanValue)
		variance := d.statistic(normName(i, "running_var"), varianceValue)
		var c chain
		var y *G.Node
		if (stockNode{n}).field("training").Bool() && !frozen(mean.Name()) && !frozen(variance.Name()) {
			y = d.normByBatch(&c, n, mean, variance, repeats)
		} else {
			y = c.normByStatistics(childrenOf(n)[0], mean, variance, epsilonOf(n))
		}
		if c.err != nil {
			return c.err
		}
		replace(n, y)
	}
	return nil
}

// statistic adds a state node to the graph for a batch norm's running mean or variance, as G.BatchNormOp.Stats
// returns it.
func (d *description) statistic(name string, value tensor.Tensor) *G.Node {
	n := G.NewVector(d.graph, tensor.Float32, G.WithShape(value.Shape()[0]), G.WithName(name), G.WithValue(value))
	d.States = append(d.States, n)
	d.statistics = append(d.statistics, statistic{name, value.(*tensor.Dense)})
	return n
}

// statistic links the running mean or variance inside a G.BatchNormOp to the name of the model's state that
// replaces it.
type statistic struct {
	state string
	value *tensor.Dense
}

// shareStatistics makes gorgonia's batch norm operators use the memory of the model's states for their running
// statistics, so that their Stats and SetStats methods work.
func (d *description) shareStatistics() {
	for _, t := range d.states {
		for _, s := range d.statistics {
			if s.state == t.Name {
				s.value.Raw = t.Data.Bytes
			}
		}
	}
}

// epsilonOf returns a batch norm's epsilon. It never returns 0, which would select the default of op.BatchNorm.
func epsilonOf(norm *G.Node) float32 {
	return max(float32(stockNode{norm}.field("epsilon").Float()), math.SmallestNonzeroFloat32)
}

// normByBatch returns a batch norm node that uses the batch statistics during training. The operand's first
// dimension may be a multiple of the batch size. The argument repeats is the number of consecutive positions in
// that dimension that belong to one row of the batch.
func (d *description) normByBatch(c *chain, norm, mean, variance *G.Node, repeats int) *G.Node {
	x, shape, mask := childrenOf(norm)[0], norm.Shape(), d.mask
	if shape[0] != d.rows {
		mask = c.reshape(c.broadcast(c.reshape(mask, 1, d.rows, 1), shape[0]/d.rows/repeats, d.rows, repeats), shape[0])
	}
	perSample, momentum := shape.TotalSize()/shape[1]/d.rows, stockNode{norm}.field("momentum").Float()
	moments := c.apply(op.BatchMoments{}, x, mask, mean)
	d.Learn = append(d.Learn, Learning{
		From: moments, States: G.Nodes{mean, variance},
		Update: func(states [][]float32, sum []float32, samples int) {
			op.Track(sum, float64(samples*perSample), momentum, states[0], states[1])
		},
	})
	all := c.apply(op.AllSum{}, moments)
	gain, offset := filled(d.graph, shape[1], 1), filled(d.graph, shape[1], 0)
	return c.apply(op.BatchNorm{Eps: epsilonOf(norm), Sync: true}, x, mask, all, gain, offset, mean, variance)
}

// normByStatistics normalizes with the running statistics, even during training.
func (c *chain) normByStatistics(x, mean, variance *G.Node, epsilon float32) *G.Node {
	shape := x.Shape()
	channels := slices.Repeat([]int{1}, len(shape))
	channels[1] = shape[1]
	spread := func(n *G.Node) *G.Node { return c.broadcast(c.reshape(n, channels...), shape...) }
	deviation := c.apply(op.Pointwise{F: "sqrt"}, c.apply(op.Add{}, variance, filled(mean.Graph(), shape[1], epsilon)))
	return c.apply(op.Pairwise{F: "/"}, c.apply(op.Pairwise{F: "-"}, x, spread(mean)), spread(deviation))
}

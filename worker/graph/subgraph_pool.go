package graph

import (
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// pool applies the pooling node n to x in the way that gorgonia's kernels do, because the weights were trained on
// their values. These kernels swap the padding before and after the image, and divide the sums of an average pool by
// the image's width instead of the window's size.
func (c *float32Graph) pool(n, x *G.Node) (*G.Node, error) {
	p := poolOf(stockNode{n})
	p.before, p.after = p.after, p.before
	build, scale := G.MaxPool2D, float32(1)
	if typeOf(n) == "avgPoolOp" {
		build, scale = G.AveragePool2D, float32(p.kernel[0]*p.kernel[1])/float32(x.Shape()[3])
	}
	y, err := build(x, p.kernel[:], []int{p.before[0], p.after[0], p.before[1], p.after[1]}, p.stride[:])
	if err != nil {
		return nil, err
	}
	if poolOf(stockNode{y}) != p { // gorgonia merges pools of one operand that differ only in the padding after it
		alias, err := Apply(op.Reshape{To: op.DimsOf(x.Shape()...)}, x)
		if err != nil {
			return nil, err
		}
		return c.pool(n, alias)
	}
	if err := checkAgreement(n, y, scale); err != nil || scale == 1 {
		return y, err
	}
	return G.HadamardProd(y, c.leaf(G.Float32, nil, []float32{scale}))
}

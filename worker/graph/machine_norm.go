package graph

import (
	"math"

	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// normState keeps the state of a G.BatchNormOp as its own kernels would.
type normState struct {
	training          bool
	count             float64 // elements per channel
	momentum, epsilon float64

	mean, variance *tensor.Dense // the running statistics
	alpha, beta    *tensor.Dense // of the last run, y = αx + β (see inference.statistics)
	squares        *tensor.Dense // Σ (x - mean)² of the last run, or 0 in evaluation

	running        [2][]float32 // in evaluation: the program's copy of mean and variance
	shift, moments int          // in training: indices in Program.Wanted (see op.BatchMoments)
}

// batchNorm copies a G.BatchNormOp in its current mode. G.BatchNorm applies the scale and bias in separate nodes.
func (b *passBuilder) batchNorm(n stockNode, x *G.Node) (y *G.Node, err error) {
	rows, channels := x.Shape()[0], x.Shape()[1]
	tensorOf := func(name string) *tensor.Dense { return *attribute[*tensor.Dense](n, name) }
	s := &normState{
		training: n.field("training").Bool(), count: float64(x.Shape().TotalSize() / channels),
		momentum: n.field("momentum").Float(), epsilon: n.field("epsilon").Float(),
		mean: tensorOf("runningMean"), variance: tensorOf("runningVariance"),
		alpha: tensorOf("alpha"), beta: tensorOf("beta"), squares: tensorOf("saveVariance"),
	}
	b.pass.norms = append(b.pass.norms, s)
	var c chain
	if !s.training {
		var running [2]*G.Node
		for i := range running {
			s.running[i] = make([]float32, channels)
			running[i] = b.leaf(G.TensorType{Dims: 1, Of: tensor.Float32}, tensor.Shape{channels}, s.running[i])
		}
		y = c.normByStatistics(x, running[0], running[1], epsilonOf(n.Node))
		return y, c.err
	}
	// The variance is computed around the batch's mean, because the running mean may be far from it.
	mask, zeros, ones := filled(b.graph, rows, 1), filled(b.graph, channels, 0), filled(b.graph, channels, 1)
	sums := c.reshape(c.apply(op.Slice{Start: 1, End: 2, Step: 1}, c.apply(op.BatchMoments{}, x, mask, zeros)), channels)
	shift := c.apply(op.Mul{}, sums, filled(b.graph, channels, 1/float32(rows)))
	moments := c.apply(op.BatchMoments{}, x, mask, shift)
	y = c.apply(op.BatchNorm{Eps: epsilonOf(n.Node)}, x, mask, moments, ones, zeros, shift, ones)
	if c.err != nil {
		return nil, c.err
	}
	s.shift = len(b.schedule.Wanted)
	s.moments = s.shift + 1
	return y, b.schedule.WantAll(shift, moments)
}

// readRunning copies the running statistics for a run in evaluation mode.
func (s *normState) readRunning() {
	for k := range s.running[0] {
		mean, variance := element(s.mean, k), element(s.variance, k)
		s.running[0][k], s.running[1][k] = float32(mean), float32(variance)
		s.setCoefficients(k, mean, variance, 0)
	}
}

// track moves the running statistics toward those of the batch after a run in training mode.
func (s *normState) track(shift, moments []float32) {
	channels := len(shift)
	for k := range shift {
		rows := float64(moments[k])
		offset := float64(moments[channels+k]) / rows
		mean, variance := float64(shift[k])+offset, max(0, float64(moments[2*channels+k])/rows-offset*offset)
		setElement(s.mean, k, s.momentum*mean+(1-s.momentum)*element(s.mean, k))
		setElement(s.variance, k, s.momentum*variance*s.count/(s.count-1)+(1-s.momentum)*element(s.variance, k))
		s.setCoefficients(k, mean, variance, variance*s.count)
	}
}

func (s *normState) setCoefficients(channel int, mean, variance, squares float64) {
	alpha := 1 / math.Sqrt(variance+s.epsilon)
	setElement(s.alpha, channel, alpha)
	setElement(s.beta, channel, -mean*alpha)
	setElement(s.squares, channel, squares)
}

func element(t *tensor.Dense, i int) float64 {
	narrow, wide := inside.Floats(t)
	if narrow != nil {
		return float64(narrow[i])
	}
	return wide[i]
}

func setElement(t *tensor.Dense, i int, x float64) {
	if narrow, wide := inside.Floats(t); narrow != nil {
		narrow[i] = float32(x)
	} else {
		wide[i] = x
	}
}

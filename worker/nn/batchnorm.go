package nn

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/op"
)

// BatchNorm2D applies batch normalization to each channel of a batch × channels × height × width input, followed by
// a learned weight and bias (Ioffe and Szegedy 2015).
//
// In training, each rank normalizes with the statistics of its local batch, or with those of the global batch if
// Net.SyncBatchNorm is set. Evaluation uses the running statistics. These always track the global batch, because
// the batch statistics are all-reduced along with the gradients.
type BatchNorm2D struct {
	Eps      float32 // added to the variance; 0 means 1e-5
	Momentum float64 // weight of each step's statistics in the running statistics; 0 means 0.1

	relu bool
}

// Apply normalizes x.
func (l BatchNorm2D) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 4 {
		return b.Fail("BatchNorm2D expects batch × channels × height × width, got %v", x.Shape)
	}
	channels, pixels, momentum := x.Shape[1], x.Shape[2:].Size(), l.Momentum
	if momentum == 0 {
		momentum = 0.1
	}
	weight, bias := b.Param("weight", Ones, channels), b.Param("bias", Zeros, channels)
	mean, variance := b.State("running_mean", Zeros, channels), b.State("running_var", Ones, channels)
	if b.Frozen("running_mean") || b.Frozen("running_var") {
		return l.frozen(b, x, weight, bias, mean, variance)
	}
	mask := b.Mask()
	moments := b.Op(op.BatchMoments{}, x, mask, mean)
	b.Learn(moments, func(states [][]float32, sum []float32, samples int) {
		op.Track(sum, float64(samples*pixels), momentum, states[0], states[1])
	}, mean, variance)
	if b.sync {
		moments = b.Op(op.AllSum{}, moments)
	}
	return b.Op(op.BatchNorm{Eps: l.Eps, ReLU: l.relu, Sync: b.sync}, x, mask, moments, weight, bias, mean, variance)
}

// frozen applies a batch norm whose running statistics are frozen. It normalizes x with them, even in training.
func (l BatchNorm2D) frozen(b *Builder, x, weight, bias, mean, variance Value) Value {
	eps := b.Constant("eps", func(to []float32) { to[0] = cmp.Or(l.Eps, 1e-5) }, 1)
	deviation := b.Op(op.Pointwise{F: "sqrt"}, b.Op(op.Pairwise{F: "+"}, variance, eps))
	scale := b.Op(op.Pairwise{F: "/"}, weight, deviation)
	shift := b.Op(op.Pairwise{F: "-"}, bias, b.Op(op.Mul{}, mean, scale))
	spread := func(channels Value) Value {
		return b.Op(op.Broadcast{To: op.DimsOf(x.Shape...)}, b.Op(op.Reshape{To: op.DimsOf(1, -1, 1, 1)}, channels))
	}
	y := b.Op(op.Add{}, b.Op(op.Mul{}, x, spread(scale)), spread(shift))
	if l.relu {
		return b.Op(op.ReLU{}, y)
	}
	return y
}

func (l BatchNorm2D) withReLU() Layer {
	l.relu = true
	return l
}

func (l BatchNorm2D) endsInReLU() bool { return l.relu }

package nn

import (
	"cmp"

	"github.com/gorun-ml/gorun/worker/op"
)

// BatchNorm2D normalises each channel of rows × channels × height × width over the batch,
// then multiplies it by a weight and adds a bias (Ioffe and Szegedy 2015). In evaluation it
// uses running statistics, which follow those of the whole batch: each rank normalises its
// own share, and the statistics are summed over the ranks beside the gradients. With
// Net.SyncBatchNorm each rank's share is normalised by the whole batch's mean and variance.
type BatchNorm2D struct {
	Eps      float32 // added to the variance; 0 means 1e-5
	Momentum float64 // how much of a step's statistics goes into the running ones; 0 means 0.1

	relu bool
}

// Apply normalises.
func (l BatchNorm2D) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 4 {
		return b.Fail("BatchNorm2D wants rows × channels × height × width, and gets %v", x.Shape)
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

// frozen normalises by the running statistics, in training too.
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

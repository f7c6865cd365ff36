package nn

import "github.com/gorun-ml/gorun/worker/op"

// Conv2D is a 2D convolution over an input of shape batch × channels × height × width. The weight has shape out ×
// in/groups × height × width, as in PyTorch.
type Conv2D struct {
	Out      int  // number of output channels
	Kernel   int  // kernel height and width
	Stride   int  // 0 means 1
	Padding  int  // zero padding on each side
	Dilation int  // 0 means 1
	Groups   int  // 0 means 1
	NoBias   bool // omits the bias, as is usual before a batch norm
	Init     Init // weight initializer; HeNormal if nil

	relu bool
}

// Apply applies the convolution to x.
func (l Conv2D) Apply(b *Builder, x Value) Value {
	if len(x.Shape) != 4 {
		return b.Fail("Conv2D expects batch × channels × height × width, got %v", x.Shape)
	}
	groups := max(l.Groups, 1)
	if x.Shape[1]%groups != 0 {
		return b.Fail("Conv2D: %d channels can't be divided into %d groups", x.Shape[1], groups)
	}
	operands := []Value{x, b.Param("weight", l.Init.or(HeNormal), l.Out, x.Shape[1]/groups, l.Kernel, l.Kernel)}
	if !l.NoBias {
		operands = append(operands, b.Param("bias", Zeros, l.Out))
	}
	return b.Op(op.Conv2D{
		Stride: both(l.Stride), Padding: both(l.Padding), Dilation: both(l.Dilation),
		Groups: groups, Bias: !l.NoBias, ReLU: l.relu,
	}, operands...)
}

func (l Conv2D) withReLU() Layer {
	l.relu = true
	return l
}

func (l Conv2D) endsInReLU() bool { return l.relu }

// both returns the (height, width) pair {n, n}, for a square kernel, stride, padding or dilation.
func both(n int) [2]int { return [2]int{n, n} }

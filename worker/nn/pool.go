package nn

import "github.com/gorun-ml/gorun/worker/op"

// MaxPool2D applies 2D max pooling.
type MaxPool2D struct {
	Kernel  int // window height and width
	Stride  int // 0 means Kernel
	Padding int // padding on each side, which counts as negative infinity
}

// Apply returns the maximum of each window of x.
func (l MaxPool2D) Apply(b *Builder, x Value) Value {
	return b.Op(op.MaxPool2D{Kernel: both(l.Kernel), Stride: both(l.Stride), Padding: both(l.Padding)}, x)
}

// AvgPool2D applies 2D average pooling.
type AvgPool2D struct {
	Kernel  int // window height and width
	Stride  int // 0 means Kernel
	Padding int // zero padding on each side, which is included in the average
}

// Apply returns the mean of each window of x.
func (l AvgPool2D) Apply(b *Builder, x Value) Value {
	return b.Op(op.AvgPool2D{Kernel: both(l.Kernel), Stride: both(l.Stride), Padding: both(l.Padding)}, x)
}

// GlobalAvgPool2D averages each channel over its height and width. The output has shape batch × channels.
type GlobalAvgPool2D struct{}

// Apply returns the mean of each channel of x.
func (GlobalAvgPool2D) Apply(b *Builder, x Value) Value { return b.Op(op.GlobalAvgPool2D{}, x) }

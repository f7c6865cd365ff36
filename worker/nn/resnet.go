package nn

import "fmt"

// ResNet18 is the network of He et al. 2015 with 18 layers, in the form for images of 32 × 32
// pixels: the first convolution is 3 × 3 and no pooling follows it. Names are torchvision's.
func ResNet18(classes int) Layer {
	return ResNet{Blocks: []int{2, 2, 2, 2}, Small: true, Classes: classes}.layers()
}

// ResNet34 is ResNet18 with 34 layers.
func ResNet34(classes int) Layer {
	return ResNet{Blocks: []int{3, 4, 6, 3}, Small: true, Classes: classes}.layers()
}

// ResNet50 is ResNet34 with Bottleneck blocks, which makes 50 layers.
func ResNet50(classes int) Layer {
	return ResNet{Blocks: []int{3, 4, 6, 3}, Bottleneck: true, Small: true, Classes: classes}.layers()
}

// ResNet is a network of He et al. 2015 of any size, under torchvision's names. Each stage but
// the first halves height and width.
type ResNet struct {
	Blocks     []int // of each stage
	Widths     []int // channels inside each stage's blocks; nil means 64, 128 and so on
	Bottleneck bool  // the blocks are that, and not BasicBlock
	Small      bool  // begins as ResNet18 does; else with a convolution of 7 × 7 and a pool, for images of about 224 × 224
	Classes    int   // units of the last layer; 0 leaves it out, and the result is the mean of each channel
}

// Apply applies the network.
func (l ResNet) Apply(b *Builder, x Value) Value {
	if l.Widths != nil && len(l.Widths) != len(l.Blocks) {
		return b.Fail("ResNet has Blocks for %d stages and Widths for %d: give as many, or no Widths", len(l.Blocks), len(l.Widths))
	}
	return l.layers().Apply(b, x)
}

func (l ResNet) layers() Sequential {
	first := Conv2D{Out: 64, Kernel: 7, Stride: 2, Padding: 3, NoBias: true}
	if l.Small {
		first = Conv2D{Out: 64, Kernel: 3, Padding: 1, NoBias: true}
	}
	net := Sequential{Name("conv1", first), Name("bn1", BatchNorm2D{}), ReLU{}}
	if !l.Small {
		net = append(net, Name("maxpool", MaxPool2D{Kernel: 3, Stride: 2, Padding: 1}))
	}
	for i, blocks := range l.Blocks {
		width, stride := 64<<i, min(1+i, 2)
		if l.Widths != nil {
			width = l.Widths[i]
		}
		var stage Sequential
		for range blocks {
			if l.Bottleneck {
				stage = append(stage, Bottleneck{Width: width, Stride: stride})
			} else {
				stage = append(stage, BasicBlock{Out: width, Stride: stride})
			}
			stride = 0
		}
		net = append(net, Name(fmt.Sprintf("layer%d", i+1), stage))
	}
	net = append(net, GlobalAvgPool2D{})
	if l.Classes == 0 {
		return net
	}
	return append(net, Name("fc", Linear{Out: l.Classes}))
}

// BasicBlock is two convolutions of 3 × 3, around which the input takes a short cut, and a
// ReLU.
type BasicBlock struct {
	Out    int // channels
	Stride int // of the first convolution; 0 means 1
}

// Apply applies the block.
func (l BasicBlock) Apply(b *Builder, x Value) Value {
	return block(b, x, l.Out, l.Stride, Sequential{
		Name("conv1", Conv2D{Out: l.Out, Kernel: 3, Stride: l.Stride, Padding: 1, NoBias: true}),
		Name("bn1", BatchNorm2D{}),
		ReLU{},
		Name("conv2", Conv2D{Out: l.Out, Kernel: 3, Padding: 1, NoBias: true}),
		Name("bn2", BatchNorm2D{}),
	})
}

// Bottleneck is a convolution of 3 × 3 between two of 1 × 1, around which the input takes a short
// cut, and a ReLU.
type Bottleneck struct {
	Width  int // channels inside; the result has four times as many
	Stride int // of the second convolution; 0 means 1
}

// Apply applies the block.
func (l Bottleneck) Apply(b *Builder, x Value) Value {
	return block(b, x, 4*l.Width, l.Stride, Sequential{
		Name("conv1", Conv2D{Out: l.Width, Kernel: 1, NoBias: true}),
		Name("bn1", BatchNorm2D{}),
		ReLU{},
		Name("conv2", Conv2D{Out: l.Width, Kernel: 3, Stride: l.Stride, Padding: 1, NoBias: true}),
		Name("bn2", BatchNorm2D{}),
		ReLU{},
		Name("conv3", Conv2D{Out: 4 * l.Width, Kernel: 1, NoBias: true}),
		Name("bn3", BatchNorm2D{}),
	})
}

// block adds x to what body makes of it, through a convolution where their shapes differ.
func block(b *Builder, x Value, out, stride int, body Layer) Value {
	r := Residual{Body: body}
	if stride > 1 || len(x.Shape) == 4 && x.Shape[1] != out {
		r.Shortcut = Name("downsample", Sequential{
			Conv2D{Out: out, Kernel: 1, Stride: stride, NoBias: true},
			BatchNorm2D{},
		})
	}
	return ReLU{}.Apply(b, r.Apply(b, x))
}

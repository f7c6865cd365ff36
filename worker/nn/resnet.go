package nn

import "fmt"

// ResNet18 returns the 18-layer ResNet (He et al. 2015) in its variant for 32 × 32 images: the first convolution is
// 3 × 3 and is not followed by pooling. Parameter names match torchvision's.
func ResNet18(classes int) Layer {
	return ResNet{Blocks: []int{2, 2, 2, 2}, Small: true, Classes: classes}.layers()
}

// ResNet34 is like ResNet18, with 34 layers.
func ResNet34(classes int) Layer {
	return ResNet{Blocks: []int{3, 4, 6, 3}, Small: true, Classes: classes}.layers()
}

// ResNet50 is like ResNet34 with Bottleneck blocks, which gives 50 layers.
func ResNet50(classes int) Layer {
	return ResNet{Blocks: []int{3, 4, 6, 3}, Bottleneck: true, Small: true, Classes: classes}.layers()
}

// ResNet is a residual network of configurable size (He et al. 2015). Parameter names match torchvision's. Every
// stage except the first halves the height and width.
type ResNet struct {
	Blocks     []int // number of blocks in each stage
	Widths     []int // channels inside each stage's blocks; nil means 64, 128 and so on
	Bottleneck bool  // uses Bottleneck blocks instead of BasicBlock
	Small      bool  // uses the stem of ResNet18, not the 7 × 7 convolution and pooling for 224 × 224 images
	Classes    int   // outputs of the final Linear; 0 omits it and returns the mean of each channel
}

// Apply applies the network.
func (l ResNet) Apply(b *Builder, x Value) Value {
	if l.Widths != nil && len(l.Widths) != len(l.Blocks) {
		return b.Fail("ResNet has Blocks for %d stages and Widths for %d: give one width per stage, or no Widths", len(l.Blocks), len(l.Widths))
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

// BasicBlock is the basic ResNet block: two 3 × 3 convolutions with a skip connection around them, then a ReLU.
type BasicBlock struct {
	Out    int // number of output channels
	Stride int // stride of the first convolution; 0 means 1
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

// Bottleneck is the ResNet bottleneck block: 1 × 1, 3 × 3 and 1 × 1 convolutions with a skip connection around
// them, then a ReLU.
type Bottleneck struct {
	Width  int // number of inner channels; the output has four times as many
	Stride int // stride of the second convolution; 0 means 1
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

// block returns ReLU(body(x) + x). If the shapes differ, the skip connection downsamples x with a convolution.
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

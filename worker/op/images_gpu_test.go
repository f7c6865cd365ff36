//go:build gpu

package op_test

import (
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// filterWindows holds filter geometries for images of 11 × 13 pixels.
var filterWindows = map[string]op.Im2Col{
	"plain":                 {Kernel: [2]int{3, 3}, Stride: [2]int{1, 1}, Dilation: [2]int{1, 1}},
	"unequal axes":          {Kernel: [2]int{3, 2}, Pad: [2]int{1, 0}, Stride: [2]int{2, 3}, Dilation: [2]int{1, 2}},
	"kernel below stride":   {Kernel: [2]int{1, 2}, Stride: [2]int{3, 4}, Dilation: [2]int{1, 1}},
	"common factor":         {Kernel: [2]int{3, 4}, Pad: [2]int{1, 3}, Stride: [2]int{2, 6}, Dilation: [2]int{2, 4}},
	"padding beyond kernel": {Kernel: [2]int{2, 1}, Pad: [2]int{5, 2}, Stride: [2]int{2, 1}, Dilation: [2]int{3, 1}},
	"stride beyond image":   {Kernel: [2]int{5, 3}, Pad: [2]int{4, 0}, Stride: [2]int{12, 1}, Dilation: [2]int{1, 1}},
}

func TestIm2ColOnGPUMatchesCPU(t *testing.T) {
	for name, m := range filterWindows {
		t.Run(name, func(t *testing.T) {
			g := newGPUChecker(t)
			images := optest.Normal(1, 2, 3, 11, 13)
			patches, err := m.Shape([]op.Shape{images.Shape})
			g.must(err)
			g.check(m, images)
			g.check(op.Col2Im{Of: m, Channels: 3, Size: [2]int{11, 13}}, optest.Normal(2, patches...))
		})
	}
}

func TestConvTransposeOnGPUMatchesCPU(t *testing.T) {
	for name, m := range filterWindows {
		t.Run(name, func(t *testing.T) {
			g := newGPUChecker(t)
			patches, err := m.Shape([]op.Shape{{1, 1, 11, 13}})
			g.must(err)
			o := op.ConvTranspose2D{Stride: m.Stride, Padding: m.Pad, Dilation: m.Dilation, Height: 11, Width: 13}
			for _, o.Groups = range []int{0, 3} {
				g.check(o, optest.Normal(1, 2, 9, patches[1], patches[2]), optest.Normal(2, 9, 5, m.Kernel[0], m.Kernel[1]))
			}
		})
	}
}

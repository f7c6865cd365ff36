package family

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
)

// resnet is the ResNet of He et al. 2015, with the setting and tensor names of the transformers library.
type resnet struct {
	pixels
	Stem       int        `json:"embedding_size"`
	Widths     []int      `json:"hidden_sizes"`
	Depths     []int      `json:"depths"`
	Kind       string     `json:"layer_type"`
	Activation activation `json:"hidden_act"`

	HalvesFirst bool `json:"downsample_in_first_stage"`
	HalvesEarly bool `json:"downsample_in_bottleneck"` // in a bottleneck's first convolution, and not its second
}

func newResNet() network {
	return &resnet{
		pixels: pixels{Channels: 3, Size: numbers{224}},
		Stem:   64, Widths: []int{256, 512, 1024, 2048}, Depths: []int{3, 4, 6, 3}, Kind: "bottleneck", Activation: "relu",
	}
}

func (r *resnet) traits(t *Traits) error {
	if r.Kind != "basic" && r.Kind != "bottleneck" {
		return fmt.Errorf("layer_type is %q: want basic or bottleneck", r.Kind)
	}
	return cmp.Or(
		r.image(t),
		within(maxUnits, sizes{"embedding_size": r.Stem}),
		stages("depths", r.Depths, "hidden_sizes", r.Widths),
		only("hidden_act", r.Activation, "relu"),
	)
}

// stages validates a ResNet's lists of blocks and channels per stage. The name parameters are the lists' keys in
// config.json, for error messages.
func stages(depthsName string, depths []int, widthsName string, widths []int) error {
	if len(depths) != len(widths) || len(depths) < 1 || len(depths) > maxStages {
		return fmt.Errorf("%s has %d entries and %s %d: want one of each for 1 to %d stages", depthsName, len(depths), widthsName, len(widths), maxStages)
	}
	return cmp.Or(
		within(maxLayers, sizes{"the smallest entry of " + depthsName: slices.Min(depths), "the largest entry of " + depthsName: slices.Max(depths)}),
		within(maxUnits, sizes{"the smallest entry of " + widthsName: slices.Min(widths), "the largest entry of " + widthsName: slices.Max(widths)}),
	)
}

func (r *resnet) describe(d *Description, t Task, _ Traits) (string, error) {
	d.Name, d.Head = names{body: "resnet", parts: []string{"embedder", "encoder"}}.of, []string{"classifier.1"}
	d.Layer = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		x = b.Apply("resnet.embedder.embedder", append(normed(r.Stem, 7, 2), nn.ReLU{}), x)
		x = b.Apply("resnet.embedder.pooler", nn.MaxPool2D{Kernel: 3, Stride: 2, Padding: 1}, x)
		x = stack(b, "resnet.encoder.stages", len(r.Depths), x, r.stage)
		return b.Apply("classifier.1", dense(len(t.Classes), true), b.Apply("resnet.pooler", nn.GlobalAvgPool2D{}, x))
	})
	return "ResNetForImageClassification", nil
}

func (r *resnet) stage(b *nn.Builder, stage int, x nn.Value) nn.Value {
	out := r.Widths[stage]
	return stack(b, "layers", r.Depths[stage], x, func(b *nn.Builder, i int, x nn.Value) nn.Value {
		stride := 1
		if i == 0 && (stage > 0 || r.HalvesFirst) {
			stride = 2
		}
		block := nn.Residual{Body: nn.Name("layer", r.convolutions(out, stride))}
		if stride > 1 || x.Shape[1] != out {
			block.Shortcut = nn.Name("shortcut", normed(out, 1, stride))
		}
		return nn.ReLU{}.Apply(b, block.Apply(b, x))
	})
}

// convolutions returns the convolutions of a residual block.
func (r *resnet) convolutions(out, stride int) nn.Sequential {
	active := func(out, kernel, stride int) nn.Layer { return append(normed(out, kernel, stride), nn.ReLU{}) }
	switch {
	case r.Kind == "basic":
		return nn.Sequential{active(out, 3, stride), normed(out, 3, 1)}
	case r.HalvesEarly:
		return nn.Sequential{active(out/4, 1, stride), active(out/4, 3, 1), normed(out, 1, 1)}
	}
	return nn.Sequential{active(out/4, 1, 1), active(out/4, 3, stride), normed(out, 1, 1)}
}

// normed returns a convolution followed by a batch norm.
func normed(out, kernel, stride int) nn.Sequential {
	return nn.Sequential{
		nn.Name("convolution", nn.Conv2D{Out: out, Kernel: kernel, Stride: stride, Padding: kernel / 2, NoBias: true}),
		nn.Name("normalization", nn.BatchNorm2D{}),
	}
}

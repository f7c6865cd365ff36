package family

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// vit is the vision transformer of Dosovitskiy et al. 2021. It is an encoder over the patches of an image and a
// learned class token, from which the class is predicted.
type vit struct {
	encoder
	pixels
	Patch int  `json:"patch_size"`
	Bias  bool `json:"qkv_bias"`
}

func newViT() network {
	return &vit{encoder: baseEncoder(0), pixels: pixels{Channels: 3, Size: numbers{224}}, Patch: 16, Bias: true}
}

func (v *vit) traits(t *Traits) error {
	if err := v.image(t); err != nil {
		return err
	}
	return cmp.Or(v.check(), within(min(t.Image[1], t.Image[2]), sizes{"patch_size": v.Patch}))
}

func (v *vit) describe(d *Description, t Task, traits Traits) (string, error) {
	if !d.Input.Equal(traits.Image) {
		return "", fmt.Errorf("images of %s: this vit has position embeddings for %s, so resize the images to that", d.Input.By(), traits.Image.By())
	}
	n := names{body: "vit", parts: []string{"embeddings", "encoder", "layernorm", "pooler"}, unused: []string{"vit.pooler", "vit.embeddings.mask_token"}}
	d.Head = []string{"classifier"}
	d.Name = func(stored string) (string, bool) { return n.of(respell(stored, 1, 0)) }
	d.Module = func(name string) string { return respell(name, 0, 1) }
	d.Layer = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		x = stack(b, "vit.encoder.layer", v.Layers, b.Apply("vit.embeddings", nn.Func(v.embed), x), v.block)
		return b.Apply("classifier", dense(len(t.Classes), true), v.norm(b, "vit.layernorm", first(b, x)))
	})
	return "ViTForImageClassification", nil
}

// vitSpellings pairs the name fragments in stored files with their in-memory names in current transformers.
var vitSpellings = [][2]string{
	{"vit.encoder.layer.", "vit.layers."},
	{".attention.attention.query", ".attention.q_proj"},
	{".attention.attention.key", ".attention.k_proj"},
	{".attention.attention.value", ".attention.v_proj"},
	{".attention.output.dense", ".attention.o_proj"},
	{".intermediate.dense", ".mlp.fc1"},
	{".output.dense", ".mlp.fc2"},
}

// respell converts a ViT tensor name between its form in stored files (0) and its in-memory form in transformers
// (1). The arguments from and to are those numbers, which index the pairs in vitSpellings.
func respell(name string, from, to int) string {
	for _, s := range vitSpellings {
		name = strings.Replace(name, s[from], s[to], 1)
	}
	return name
}

// embed turns images into embeddings of shape rows × (1 + patches) × width.
func (v *vit) embed(b *nn.Builder, x nn.Value) nn.Value {
	x = b.Apply("patch_embeddings.projection", nn.Conv2D{Out: v.Width, Kernel: v.Patch, Stride: v.Patch}, x)
	x = b.Op(op.Transpose{Axes: op.DimsOf(0, 2, 1)}, reshape(b, x, 0, 0, -1))
	places := 1 + x.Shape[1]
	at := func(start int, x nn.Value) nn.Value {
		return b.Op(op.Insert{At: op.Slice{Axis: 1, Start: start, End: start + x.Shape[1], Step: 1}, Size: places}, x)
	}
	learnt := add(b, at(0, b.Param("cls_token", nn.Normal(0.02), 1, 1, v.Width)), b.Param("position_embeddings", nn.Normal(0.02), 1, places, v.Width))
	return drop(b, "dropout", v.Dropout, add(b, at(1, x), reshape(b, learnt, places, v.Width)))
}

func (v *vit) block(b *nn.Builder, _ int, x nn.Value) nn.Value {
	layers := [3]string{"attention.attention.query", "attention.attention.key", "attention.attention.value"}
	y := b.Apply("attention.output.dense", dense(v.Width, true), v.attend(b, layers, v.Bias, v.norm(b, "layernorm_before", x)))
	x = add(b, drop(b, "attention.output.dropout", v.Dropout, y), x)
	return add(b, v.feed(b, "intermediate.dense", "output.dense", v.norm(b, "layernorm_after", x)), x)
}

package pretrained

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/worker/nn"
)

// defaultLength is the default for File.Length. The maximum sequence length of newer models would need far too much
// memory.
const defaultLength = 256

// builtNet is a network and the metadata that must be saved with its weights.
type builtNet struct {
	net     nn.Net
	config  []byte
	classes []string
	module  func(name string) string           // maps a name in the network to PEFT's name
	name    func(stored string) (string, bool) // maps a stored name to the network's name
}

// Net returns a network that is initialized with the file's weights. If adapters are given, only the adapters and a
// classification head are trained, and all other weights are frozen. Without adapters, all weights are trained. If
// the file itself contains adapters, the network continues to train them.
//
// The inputs are token sequences or images. The targets are the next tokens, or a class. Net returns no error: a
// problem with the file or its fields is reported by the function that builds the network, such as model.Of.
func (f *File) Net(adapters ...nn.LoRA) nn.Net {
	m, err := f.describe(adapters, false)
	if f.Int8 {
		err = errInt8
	}
	if err == nil {
		err = f.fits(m.net, int64(ram.Total()), localWorldSize())
	}
	if err != nil {
		m.net = f.failing(err)
	}
	f.built = &m
	return m.net
}

// Frozen returns a network with no trainable weights, for inference.
func (f *File) Frozen() nn.Net {
	m, err := f.describe(nil, true)
	if err == nil {
		err = f.fits(m.net, int64(ram.Total()), 1)
	}
	if err != nil {
		return f.failing(err)
	}
	return m.net
}

func (f *File) describe(adapters []nn.LoRA, frozen bool) (builtNet, error) {
	task := family.Task{Length: cmp.Or(f.Length, min(defaultLength, f.family.Places)), Classes: slices.Clone(f.Classes), Image: f.Image}
	task.Padding = f.padding()
	if f.family.Type == "bert" {
		if t, err := f.Tokenizer(); err == nil { // without a tokenizer, there are no text pairs
			task.Separator, _ = t.ID("[SEP]")
		}
	}
	d, err := f.family.Describe(task)
	if err != nil {
		return builtNet{}, err
	}
	stored := f.stored(d.Name)
	base := &nn.Base{Weights: stored, Head: d.Head, Frozen: frozen}
	if len(f.Classes) > 0 {
		base.New = d.Head
	}
	if a := f.adapter; a != nil {
		if len(adapters) > 0 {
			return builtNet{}, fmt.Errorf("it already has adapters: call Net() without arguments to train them, or start from a model saved by SaveMerged")
		}
		base.New = nil // otherwise a mismatched head would be dropped silently
		if adapters, base.Head, err = a.overlay(stored, d); err != nil {
			return builtNet{}, err
		}
	}
	if len(f.Classes) > 0 {
		if base.Weights, base.Notice, err = f.fitHead(stored, d.Head[len(d.Head)-1]); err != nil {
			return builtNet{}, err
		}
	}
	return builtNet{nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss, Base: base, Adapters: adapters}, d.Config, task.Classes, d.Module, d.Name}, nil
}

// failing returns a network that fails with err when it is built.
func (f *File) failing(err error) nn.Net {
	return nn.Net{
		Input: nn.Shape{1}, Loss: nn.CrossEntropy{}, Base: &nn.Base{Weights: new(stored)},
		Layer: nn.Func(func(b *nn.Builder, _ nn.Value) nn.Value { return b.Fail("model %s: %w", f.name, err) }),
	}
}

// fits returns an error if the file's weights don't match the network n, or if the given number of ranks on one
// host can't hold n in memory. The argument host is the host's memory in bytes, or 0 if unknown. Only weights and
// gradients are counted. The job checks the memory for optimizer state and activations later, once their size is
// known.
func (f *File) fits(n nn.Net, host int64, ranks int) error {
	all, _, err := n.Weights()
	if err != nil || host == 0 {
		return err
	}
	var trained, frozen, halved int64
	for _, w := range all {
		size := 4 * int64(w.Shape.Size())
		switch {
		case w.Kind != nn.Constant:
			trained += 2 * size
		case len(w.Shape) == 2:
			frozen, halved = frozen+size, halved+size/2
		default:
			frozen, halved = frozen+size, halved+size
		}
	}
	switch {
	case f.Int8:
		frozen = halved * 17 / 32 // 8.5 bits per weight
	case f.BFloat16:
		frozen = halved
	}
	needs := frozen + int64(ranks)*trained
	if needs <= host {
		return nil
	}
	remedy := "use a smaller model, or a larger host"
	switch {
	case frozen+trained <= host:
		remedy = fmt.Sprintf("at most %d would fit, or more with LoRA", (host-frozen)/trained)
	case frozen == 0 && trained/2 <= host:
		remedy = fmt.Sprintf("with LoRA it needs %v", ram.Bytes(trained/2))
	case frozen == 0 && trained/4 <= host:
		remedy = fmt.Sprintf("with LoRA and bfloat16 it needs %v", ram.Bytes(trained/4))
	case frozen > 0 && halved+trained <= host:
		remedy = fmt.Sprintf("in bfloat16 it needs %v", ram.Bytes(halved+trained))
	}
	on := ""
	if ranks > 1 {
		on = fmt.Sprintf(" for %d ranks", ranks)
	}
	return fmt.Errorf("it needs at least %v%s, but this host has %v: %s", ram.Bytes(needs), on, ram.Bytes(host), remedy)
}

package pretrained

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/family"
	"github.com/gorun-ml/gorun/internal/ram"
	"github.com/gorun-ml/gorun/worker/nn"
)

// defaultLength is File.Length where that is 0. The places of newer models are far more than fit.
const defaultLength = 256

// made is a network, with what has to be saved beside its weights.
type made struct {
	net     nn.Net
	config  []byte
	classes []string
	module  func(name string) string           // PEFT's name
	name    func(stored string) (string, bool) // the network's name
}

// Net is the model as a network that starts from the file's weights. With adapters only these and a
// classifier's head are trained, and all else is frozen. Without, all is trained. A file of adapters goes
// on training its own.
//
// Rows are tokens, or images. Targets are the token that follows each, or a class. What is wrong with
// the file or its fields is the error of whatever builds the network, such as model.Of.
func (f *File) Net(adapters ...nn.LoRA) nn.Net {
	m, err := f.describe(adapters, false)
	if err == nil {
		err = f.fits(m.net, int64(ram.Total()), neighbours())
	}
	if err != nil {
		m.net = f.failing(err)
	}
	f.made = &m
	return m.net
}

// Frozen is the model with nothing to train, for what only computes its outputs.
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

func (f *File) describe(adapters []nn.LoRA, frozen bool) (made, error) {
	task := family.Task{Length: cmp.Or(f.Length, min(defaultLength, f.family.Places)), Classes: slices.Clone(f.Classes), Image: f.Image}
	task.Padding = f.padding()
	if f.family.Type == "bert" {
		if t, err := f.Tokenizer(); err == nil { // without one, nobody makes pairs
			task.Separator, _ = t.ID("[SEP]")
		}
	}
	d, err := f.family.Describe(task)
	if err != nil {
		return made{}, err
	}
	stored := f.stored(d.Name)
	base := &nn.Base{Weights: stored, Head: d.Head, Frozen: frozen}
	if len(f.Classes) > 0 {
		base.New = d.Head
	}
	if a := f.adapter; a != nil {
		if len(adapters) > 0 {
			return made{}, fmt.Errorf("it has adapters already: train these by Net(), or start from what SaveMerged has saved")
		}
		base.New = nil // a head that doesn't fit would be lost without a word
		if adapters, base.Head, err = a.overlay(stored, d); err != nil {
			return made{}, err
		}
	}
	if len(f.Classes) > 0 {
		if base.Weights, base.Notice, err = f.fitHead(stored, d.Head[len(d.Head)-1]); err != nil {
			return made{}, err
		}
	}
	return made{nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss, Base: base, Adapters: adapters}, d.Config, task.Classes, d.Module, d.Name}, nil
}

// failing is a network whose description ends with err.
func (f *File) failing(err error) nn.Net {
	return nn.Net{
		Input: nn.Shape{1}, Loss: nn.CrossEntropy{}, Base: &nn.Base{Weights: new(stored)},
		Layer: nn.Func(func(b *nn.Builder, _ nn.Value) nn.Value { return b.Fail("model %s: %w", f.name, err) }),
	}
}

// fits refuses a network that the file's weights are not of, or that so many ranks can't hold in a
// host's memory; 0 is unknown. It counts weights and gradients. The job adds the optimizer's and the
// step's, once it knows them.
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
	if f.BFloat16 {
		frozen = halved
	}
	needs := frozen + int64(ranks)*trained
	if needs <= host {
		return nil
	}
	remedy := "take a smaller model, or a larger host"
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
	return fmt.Errorf("it needs at least %v%s, and this host has %v: %s", ram.Bytes(needs), on, ram.Bytes(host), remedy)
}

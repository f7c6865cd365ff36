package pretrained

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

// adapterTensor is a tensor that PEFT would load from an adapter file: one of a layer's two LoRA matrices, or a
// replacement for a weight of the base model.
type adapterTensor struct {
	checkpoint.Tensor
	weight string // PEFT's name for the model's tensor that it replaces or adapts
	part   string // nn.AdapterA or nn.AdapterB; "" if it replaces the weight
}

func (t adapterTensor) layer() string { return strings.TrimSuffix(t.weight, ".weight") }

// name returns the tensor's name in gorun's network, and whether the network uses it. rename maps stored weight
// names to the network's, as family.Description.Name does.
func (t adapterTensor) name(rename func(string) (string, bool)) (name string, used bool) {
	name, used = rename(t.weight)
	if t.part != "" {
		name = strings.TrimSuffix(name, ".weight") + t.part
	}
	return name, used
}

// readTensors stores in a.tensors the adapter file's tensors that PEFT would load. It adds a warning to w for
// adapters of layers that the configuration doesn't select.
func (a *adapter) readTensors(w *settings.Warning) error {
	// PEFT wraps a layer that it adapts or copies. Some names show the wrapper.
	unwrap := strings.NewReplacer(".base_layer.", ".", ".modules_to_save.", ".")
	var untargeted, unmatched []string
	for _, own := range a.weights.Names() {
		stored, _ := a.weights.Tensor(own)
		t := adapterTensor{Tensor: stored, weight: unwrap.Replace(strings.TrimPrefix(own, adapterPrefix))}
		for _, part := range []string{nn.AdapterA, nn.AdapterB} {
			if layer, ok := strings.CutSuffix(t.weight, part); ok {
				t.weight, t.part = layer+".weight", part
			}
		}
		if layer, _, ok := strings.Cut(t.weight, ".lora_embedding_"); ok {
			return fmt.Errorf("target_modules has the embedding %.100s, and gorun adapts only Linear layers: %s", layer, mergeRemedy)
		}
		if strings.Contains(own, ".original_module.") { // the base's weight, which the copy replaces
			continue
		}
		if t.part != "" {
			targeted, err := a.config.targets(t.layer())
			if err != nil {
				unmatched = []string{"all stored adapters are applied"}
			} else if !targeted {
				untargeted = append(untargeted, t.layer())
				continue
			}
		}
		a.tensors = append(a.tensors, t)
	}
	w.List("adapters of layers that target_modules doesn't select", slices.Compact(untargeted))
	w.List("a pattern of target_modules, exclude_modules or layers_pattern that only Python understands", unmatched)
	return a.checkPairs()
}

// checkPairs returns an error if an adapter lacks one of its two matrices, or if its rank differs from the
// settings.
func (a *adapter) checkPairs() error {
	matrices := make(map[string]int)
	for _, t := range a.tensors {
		if t.part != "" {
			matrices[t.layer()]++
		}
	}
	if len(matrices) == 0 {
		return fmt.Errorf("the adapters have no lora_A and lora_B for any layer of target_modules: correct %s, or save the adapters again", adapterConfigFile)
	}
	for _, t := range a.tensors {
		switch rank := a.config.rank(t.layer()); {
		case t.part != "" && matrices[t.layer()] != 2:
			return fmt.Errorf("%.100s needs both lora_A and lora_B: save the adapters again", t.layer())
		case t.part == nn.AdapterA && (len(t.Shape) != 2 || t.Shape[0] != rank):
			return fmt.Errorf("lora_A of %.100s has the shape %v, but r and rank_pattern give it rank %d for a Linear layer: correct %s, or %s",
				t.layer(), t.Shape, rank, adapterConfigFile, mergeRemedy)
		}
	}
	return nil
}

// overlay adds the adapters' tensors to the base model's tensors. It returns a LoRA for each layer that has an
// adapter, and the names of the tensors that are trained in full.
func (a *adapter) overlay(base *stored, d family.Description) (adapters []nn.LoRA, whole []string, err error) {
	var homeless []string
	for _, t := range a.tensors {
		name, used := t.name(d.Name)
		weight, _ := d.Name(t.weight)
		inHead := slices.ContainsFunc(d.Head, func(layer string) bool { return strings.HasPrefix(weight, layer+".") })
		_, inBase := base.shapes[weight]
		switch {
		case !used && (t.part == "" && !a.config.saves(t.weight)): // a buffer, or a copy of a tied weight
			continue
		case !used || !inBase && !inHead:
			homeless = append(homeless, strings.TrimPrefix(t.Name, adapterPrefix))
		case t.part == nn.AdapterA:
			adapters = append(adapters, a.config.lora(t.layer(), strings.TrimSuffix(name, t.part)))
		case t.part == "" && (inHead || a.config.saves(t.weight) || weight != base.embedding.Table && weight != base.embedding.Head):
			whole = append(whole, name) // PEFT also stores embeddings that it doesn't train
		}
		base.put(name, t.Tensor)
		base.added[name] = true
	}
	if homeless != nil {
		return nil, nil, fmt.Errorf("the adapters have tensors that match nothing in this model (%s): "+
			"check base_model_name_or_path and the classes, or %s",
			settings.Some(homeless), mergeRemedy)
	}
	return adapters, whole, nil
}

// classes returns the number of classes of the adapters' classifier head, or 0 if they have none.
func (a *adapter) classes() int {
	for _, t := range a.tensors {
		if t.part == "" && len(t.Shape) == 2 && slices.Contains([]string{"classifier", "classifier.1", "score"}, t.layer()) {
			return t.Shape[0]
		}
	}
	return 0
}

package family

import (
	"slices"
	"strings"
)

// names maps the tensor names in a file to the names in the network.
type names struct {
	body   string   // the layer that holds everything but the head; files saved without a head omit this prefix
	parts  []string // the layers of the body
	unused []string // layers and tensors that are left out
}

// buffers lists the name suffixes of tensors that are derived from the settings, or are only counters.
var buffers = []string{".attn.bias", ".attn.masked_bias", ".rotary_emb.inv_freq", ".position_ids", ".token_type_ids", ".num_batches_tracked"}

// of returns the network's name for a tensor that is stored under the given name, and whether the network uses that
// tensor. It implements Description.Name.
func (n names) of(stored string) (name string, used bool) {
	name = stored
	if under(name, n.parts) {
		name = n.body + "." + name
	}
	if layer, ok := strings.CutSuffix(name, "LayerNorm.gamma"); ok {
		name = layer + "LayerNorm.weight"
	}
	if layer, ok := strings.CutSuffix(name, "LayerNorm.beta"); ok {
		name = layer + "LayerNorm.bias"
	}
	buffer := slices.ContainsFunc(buffers, func(end string) bool { return strings.HasSuffix(name, end) })
	return name, !buffer && !under(name, n.unused)
}

// under reports whether name is one of the layers, or is nested in one.
func under(name string, layers []string) bool {
	return slices.ContainsFunc(layers, func(layer string) bool { return strings.HasPrefix(name+".", layer+".") })
}

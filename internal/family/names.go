package family

import (
	"slices"
	"strings"
)

// names say how the tensors of a file are called in a network.
type names struct {
	body   string   // the layer that holds all but the head; files of a bare body leave it out
	parts  []string // the layers of the body
	unused []string // layers and tensors that are left out
}

// buffers are the ends of the names of tensors that follow from the settings, or only count.
var buffers = []string{".attn.bias", ".attn.masked_bias", ".rotary_emb.inv_freq", ".position_ids", ".token_type_ids", ".num_batches_tracked"}

// of is Description.Name.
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

// under reports whether a name is one of the layers', or that of something in it.
func under(name string, layers []string) bool {
	return slices.ContainsFunc(layers, func(layer string) bool { return strings.HasPrefix(name+".", layer+".") })
}

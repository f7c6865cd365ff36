package family

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// rope holds the settings for rotary position embeddings (RoPE). transformers 5 keeps them all in rope_parameters.
// Earlier versions have a top-level rope_theta, and the rest in rope_scaling.
type rope struct {
	Base       *float32        `json:"rope_theta"`
	Part       *float32        `json:"partial_rotary_factor"`
	Scaling    *ropeParameters `json:"rope_scaling"`
	Parameters *ropeParameters `json:"rope_parameters"`
	Original   int             `json:"original_max_position_embeddings"` // overrides the one in the parameters
}

type ropeParameters struct {
	Type    string   `json:"rope_type"`
	OldType string   `json:"type"`
	Base    *float32 `json:"rope_theta"`
	Part    *float32 `json:"partial_rotary_factor"`
	Factor  float32  `json:"factor"`
	Low     float32  `json:"low_freq_factor"`
	High    float32  `json:"high_freq_factor"`
	Places  int      `json:"original_max_position_embeddings"`

	ByLayer map[string]any `json:"full_attention"`
}

// operator returns the RoPE operator for the given number of heads, head size and maximum sequence length.
func (r rope) operator(heads, size, places int) (op.Rotary, error) {
	p := cmp.Or(r.Scaling, r.Parameters, &ropeParameters{})
	o := op.Rotary{Heads: heads, Size: size, Base: *cmp.Or(p.Base, r.Base, new(float32(10000)))}
	var err error
	switch kind := cmp.Or(p.Type, p.OldType, "default"); kind {
	case "default":
	case "linear":
		o.Stretch, err = op.Stretch{Factor: p.Factor}, positive("the RoPE factor", p.Factor)
	case "llama3":
		o.Stretch = op.Stretch{Factor: p.Factor, Places: cmp.Or(r.Original, p.Places, places), Low: p.Low, High: p.High}
		err = cmp.Or(
			positive("the RoPE factor", p.Factor),
			positive("high_freq_factor minus low_freq_factor", p.High-p.Low),
			within(maxTokens, sizes{"original_max_position_embeddings": o.Stretch.Places}),
		)
	default:
		err = fmt.Errorf("rope_type is %q, which is not supported: use a model with default, linear or llama3", kind)
	}
	if size%2 != 0 {
		err = fmt.Errorf("head_dim is %d: RoPE needs an even head size", size)
	}
	return o, cmp.Or(err,
		positive("rope_theta", o.Base),
		only("partial_rotary_factor", *cmp.Or(p.Part, r.Part, new(float32(1))), 1),
		only("the number of rope_parameters for full_attention alone", len(p.ByLayer), 0),
	)
}

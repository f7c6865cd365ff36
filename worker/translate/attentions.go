package translate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

// attentions returns the translators of ONNX's Attention and RotaryEmbedding operators.
func attentions() family {
	return family{"Attention": attention, "RotaryEmbedding": rotary}
}

// splitHeads returns v with shape batch × heads × sequence × head size. A 3D v is split into count heads.
func (g *graph) splitHeads(v Value, count int) (Value, error) {
	switch {
	case len(v.Shape) == 4:
		return v, nil
	case len(v.Shape) != 3 || count < 1 || v.Shape[2]%count != 0:
		return v, fmt.Errorf("cannot split into %d heads: the shape is %v", count, v.Shape)
	}
	v, err := g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], count, v.Shape[2] / count})
	if err != nil {
		return v, err
	}
	return g.transpose(v, 0, 2, 1, 3)
}

// mergeHeads rearranges v from batch × heads × sequence × head size to batch × sequence × (heads · head size).
func (g *graph) mergeHeads(v Value) (Value, error) {
	v, err := g.transpose(v, 0, 2, 1, 3)
	if err != nil {
		return v, err
	}
	return g.reshape(v, op.Shape{v.Shape[0], v.Shape[1], v.Shape[2] * v.Shape[3]})
}

// attention translates Attention. It computes in float64 for float64 inputs, and in float32 otherwise.
func attention(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	t, flat := in[0].Type, len(in[0].Shape) == 3
	as := onnx.Float32
	if t == onnx.Float64 {
		as = t
	}
	q, err := g.splitHeads(in[0], integer(n, "q_num_heads", 0))
	if err != nil {
		return err
	}
	if q, err = g.cast(q, as); err != nil {
		return err
	}
	var kv [2]Value
	past := 0
	for i := range kv {
		if kv[i], err = g.splitHeads(in[1+i], integer(n, "kv_num_heads", 0)); err != nil {
			return err
		}
		if has(n, 4+i) {
			before, err := g.in(n, 4+i)
			if err != nil {
				return err
			}
			past = before.Shape[min(2, len(before.Shape)-1)]
			if kv[i], err = g.concat(2, before, kv[i]); err != nil {
				return err
			}
		}
		if err := g.name(n, 1+i, kv[i]); err != nil {
			return err
		}
		if kv[i], err = g.repeatHeads(kv[i], q.Shape[1]); err != nil {
			return err
		}
		if kv[i], err = g.cast(kv[i], as); err != nil {
			return err
		}
	}
	scores, err := g.transpose(kv[0], 0, 1, 3, 2)
	if err == nil {
		scores, err = g.matmul(q, scores)
	}
	if err == nil {
		scores, err = g.scale(scores, float(n, "scale", float32(1/math.Sqrt(float64(q.Shape[3])))))
	}
	if err != nil {
		return err
	}
	shown := []Value{scores}
	if soft := float64(float(n, "softcap", 0)); soft != 0 {
		capped := curve{func(x float64) float64 { return soft * math.Tanh(x/soft) }, func(x float64) float64 { return tanh.slope(x / soft) }}
		if scores, err = g.each(scores, nil, capped, nil); err != nil {
			return err
		}
	}
	shown = append(shown, scores)
	if scores, err = g.masked(n, scores, past); err != nil {
		return err
	}
	shown = append(shown, scores)
	weights, err := g.softmaxOrZero(scores)
	if err != nil {
		return err
	}
	shown = append(shown, weights)
	if mode := integer(n, "qk_matmul_output_mode", 0); g.wants(n, 3) && mode >= 0 && mode < 4 {
		if shown[mode], err = g.cast(shown[mode], t); err != nil {
			return err
		}
		if err := g.name(n, 3, shown[mode]); err != nil {
			return err
		}
	}
	v, err := g.matmul(weights, kv[1])
	if err == nil && flat {
		v, err = g.mergeHeads(v)
	}
	if err == nil {
		v, err = g.cast(v, t)
	}
	return errors.Join(err, g.name(n, 0, v))
}

// repeatHeads repeats the key or value heads to match the number of query heads (grouped-query attention).
func (g *graph) repeatHeads(v Value, heads int) (Value, error) {
	s := v.Shape
	if s[1] == heads {
		return v, nil
	}
	if s[1] < 1 || heads%s[1] != 0 {
		return v, fmt.Errorf("%d query heads are not a multiple of %d key heads", heads, s[1])
	}
	v, err := g.reshape(v, op.Shape{s[0], s[1], 1, s[2], s[3]})
	if err == nil {
		v, err = g.stretch(v, op.Shape{s[0], s[1], heads / s[1], s[2], s[3]})
	}
	if err != nil {
		return v, err
	}
	return g.reshape(v, op.Shape{s[0], heads, s[2], s[3]})
}

// masked applies the masks of the Attention node n to its scores: the explicit mask, causality, the sliding window
// and the key lengths. Masked scores become -∞. The argument past is the number of cached keys.
func (g *graph) masked(n *onnx.Node, scores Value, past int) (Value, error) {
	nothing, err := g.cast(constantOf(onnx.Float32, nil, float32(math.Inf(-1))), scores.Type)
	if err != nil {
		return scores, err
	}
	queries, keys := scores.Shape[2], scores.Shape[3]
	var lengths *Value // number of valid keys in each row
	if has(n, 6) {
		v, err := g.in(n, 6)
		if err == nil {
			v, err = g.as(v, Whole)
		}
		if err == nil {
			v, err = g.reshape(v, op.Shape{scores.Shape[0], 1, 1, 1})
		}
		if err != nil {
			return scores, err
		}
		lengths = &v
	}
	if has(n, 3) {
		mask, err := g.in(n, 3)
		if err != nil {
			return scores, err
		}
		if missing := keys - mask.Shape[len(mask.Shape)-1]; missing > 0 && mask.Shape[len(mask.Shape)-1] > 1 {
			after := make([]int, len(mask.Shape))
			after[len(after)-1] = missing
			border := constantOf(onnx.Float32, nil, float32(math.Inf(-1)))
			if mask.Type == onnx.Bool {
				border = constantOf(onnx.Bool, nil, float32(0))
			}
			if mask, err = g.pad(mask, make([]int, len(after)), after, border); err != nil {
				return scores, err
			}
		}
		if mask.Type == onnx.Bool {
			scores, err = g.choose(mask, scores, nothing)
		} else if mask, err = g.cast(mask, scores.Type); err == nil {
			scores, err = combinations["+"](g, scores, mask)
		}
		if err != nil {
			return scores, err
		}
	}
	left, right := integer(n, "left_window_size", -1), integer(n, "right_window_size", -1)
	if integer(n, "is_causal", 0) != 0 {
		if right < 0 || right > 0 {
			right = 0
		}
	}
	if left < 0 && right < 0 && lengths == nil {
		return scores, nil
	}
	list := allocate[int64](queries, keys) // position of each key relative to its query
	for i := range list {
		list[i] = int64(i%keys - i/keys - past)
	}
	distance := constantOf(onnx.Int64, op.Shape{queries, keys}, list...)
	if lengths == nil {
		seen := make([]float32, len(list))
		for i, d := range list {
			seen[i] = truth((left < 0 || d >= int64(-left)) && (right < 0 || d <= int64(right)))
		}
		return g.choose(constantOf(onnx.Bool, distance.Shape, seen...), scores, nothing)
	}
	visible, err := g.pair("seen", distance, *lengths, pairs{Whole: with(func(d, length int64) float32 {
		if past == 0 {
			d -= length - int64(queries)
		}
		return truth((left < 0 || d >= int64(-left)) && (right < 0 || d <= int64(right)))
	})}, onnx.Bool)
	if err != nil {
		return scores, err
	}
	if scores, err = g.choose(visible, scores, nothing); err != nil {
		return scores, err
	}
	places := make([]int64, keys)
	for i := range places {
		places[i] = int64(i)
	}
	there, err := g.pair("there", constantOf(onnx.Int64, op.Shape{keys}, places...), *lengths, pairs{Whole: with(less[int64])}, onnx.Bool)
	if err != nil {
		return scores, err
	}
	return g.choose(there, scores, nothing)
}

// softmaxOrZero is a softmax that returns 0 for rows in which every score is masked.
func (g *graph) softmaxOrZero(scores Value) (Value, error) {
	last := len(scores.Shape) - 1
	top, err := g.reduce(scores, []int{last}, true, greatest)
	if err != nil {
		return scores, err
	}
	blind, err := g.mapped(top, "blind", onnx.Bool, unary[float32, float32](func(x float32) float32 { return truth(math.IsInf(float64(x), -1)) }), Float)
	if scores.Held == Double {
		blind, err = g.mapped(top, "blind", onnx.Bool, unary[float64, float32](func(x float64) float32 { return truth(math.IsInf(x, -1)) }), Float)
	}
	if err != nil {
		return scores, err
	}
	v, err := g.softmax(scores, last)
	if err != nil {
		return v, err
	}
	zero, err := g.cast(constantOf(onnx.Float32, nil, float32(0)), v.Type)
	if err != nil {
		return v, err
	}
	return g.choose(blind, zero, v)
}

// rotary translates RotaryEmbedding (RoPE), which rotates pairs of elements by a position-dependent angle.
func rotary(g *graph, n *onnx.Node) error {
	in, err := g.operands(n, 3)
	if err != nil {
		return err
	}
	flat := len(in[0].Shape) == 3
	x, err := g.splitHeads(in[0], integer(n, "num_heads", 0))
	if err != nil {
		return err
	}
	size := x.Shape[3]
	turned := integer(n, "rotary_embedding_dim", 0)
	if turned == 0 {
		turned = size
	}
	if turned < 2 || turned > size || turned%2 != 0 {
		return fmt.Errorf("rotary_embedding_dim %d is invalid for a head size of %d", turned, size)
	}
	angles := in[1:3]
	for i, v := range angles {
		if has(n, 3) {
			ids, err := g.in(n, 3)
			if err != nil {
				return err
			}
			if v, err = g.lookUp(v, ids, 0, slices.Concat(ids.Shape, v.Shape[1:])); err != nil {
				return err
			}
		}
		if len(v.Shape) != 3 || v.Shape[2] != turned/2 {
			return fmt.Errorf("angles of shape %v do not match %d rotated elements", v.Shape, turned)
		}
		if angles[i], err = g.reshape(v, op.Shape{v.Shape[0], 1, v.Shape[1], v.Shape[2]}); err != nil {
			return err
		}
	}
	interleaved := integer(n, "interleaved", 0) != 0
	var halves [2]Value
	for i := range halves {
		s := span{axis: 3, start: i * turned / 2, step: 1, count: turned / 2}
		if interleaved {
			s.start, s.step = i, 2
		}
		if halves[i], err = g.slice(x, s); err != nil {
			return err
		}
	}
	var products [4]Value // each half times the cosine and the sine
	for i := range products {
		if products[i], err = combinations["*"](g, halves[i/2], angles[i%2]); err != nil {
			return err
		}
	}
	real, err := combinations["-"](g, products[0], products[3])
	if err != nil {
		return err
	}
	imaginary, err := combinations["+"](g, products[1], products[2])
	if err != nil {
		return err
	}
	parts := []Value{real, imaginary}
	if interleaved {
		for i := range parts {
			if parts[i], err = g.reshape(parts[i], append(slices.Clone(real.Shape), 1)); err != nil {
				return err
			}
		}
		both, err := g.concat(4, parts...)
		if err == nil {
			both, err = g.reshape(both, append(real.Shape[:3:3], turned))
		}
		if err != nil {
			return err
		}
		parts = []Value{both}
	}
	if turned < size {
		rest, err := g.slice(x, span{axis: 3, start: turned, step: 1, count: size - turned})
		if err != nil {
			return err
		}
		parts = append(parts, rest)
	}
	v, err := g.concat(3, parts...)
	if err == nil && flat {
		v, err = g.mergeHeads(v)
	}
	return g.result(n, v, err)
}

package export

import (
	"cmp"
	"math"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// hidden is added to masked attention scores in place of -Inf, so that softmax gives them weight 0.
const hidden = -1e30

// attention expands op.Attention into basic ONNX operators. Below, T is the sequence length, d is the size of one
// head, and D is heads × d:
//
//	rows × T × 3D ── q, k, v: rows × heads × T × d ── softmax(q·kᵀ/√d + mask)·v ── rows × T × D
func attention(o op.Attention) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		s, groups := operands[0].Shape, cmp.Or(o.Groups, o.Heads)
		places, size := s[1], s[2]/(o.Heads+2*groups)
		part := func(first, heads int, perm ...int64) string {
			x := w.slice(in[0], op.Slice{Axis: 2, Start: first * size, End: (first + heads) * size, Step: 1})
			if heads < o.Heads { // repeat for each head in the group
				x = w.add("Expand", []string{w.reshape(x, 0, 0, heads, 1, size), w.integers(1, 1, 1, o.Heads/heads, 1)}, "")
			}
			return w.add("Transpose", []string{w.reshape(x, 0, 0, o.Heads, size)}, "", onnx.Attribute{Name: "perm", Value: perm})
		}
		q, k, v := part(0, o.Heads, 0, 2, 1, 3), part(o.Heads, groups, 0, 2, 3, 1), part(o.Heads+groups, groups, 0, 2, 1, 3)
		scores := w.add("MatMul", []string{q, k}, "")
		scores = w.add("Mul", []string{scores, w.number(float32(1 / math.Sqrt(float64(size))))}, "")
		mask := ""
		if o.Causal {
			mask = w.causal(places, o.Window)
		}
		if o.Masked {
			padding := comparison("Equal", false)(w, []string{w.reshape(in[1], 0, 1, 1, places), w.number(0)}, nil)
			padding = w.add("Mul", []string{padding, w.number(hidden)}, "")
			if o.Causal {
				padding = w.add("Add", []string{padding, mask}, "")
			}
			mask = padding
		}
		if mask != "" {
			scores = w.add("Add", []string{scores, mask}, "")
		}
		y := w.add("MatMul", []string{w.add("Softmax", []string{scores}, "", onnx.Attribute{Name: "axis", Value: int64(-1)}), v}, "")
		if o.Masked { // a fully masked position outputs zeros
			best := w.add("ReduceMax", []string{mask}, "", onnx.Attribute{Name: "axes", Value: []int64{-1}})
			y = w.add("Mul", []string{y, comparison("Equal", false)(w, []string{best, w.number(0)}, nil)}, "")
		}
		y = w.add("Transpose", []string{y}, "", onnx.Attribute{Name: "perm", Value: []int64{0, 2, 1, 3}})
		return w.reshape(y, 0, 0, o.Heads*size)
	}
}

// causal adds a constant causal attention mask to the graph and returns its name. The first argument is the
// sequence length. The mask is additive. It hides future positions and, if window is positive, positions outside
// the sliding window.
func (w *writer) causal(places, window int) string {
	x := make([]float32, places*places)
	for i := range places {
		for j := range places {
			if j > i || window > 0 && j <= i-window {
				x[i*places+j] = hidden
			}
		}
	}
	return w.constant("mask", x, places, places)
}

// rotary exports rotary position embedding (RoPE) as ONNX nodes. RoPE rotates pairs of elements, which is written
// here as x·cos(θ) + partner·sin(θ). An element's partner is the other element of its pair, and θ is the position
// times the element's frequency. The first element of each pair gets a negated frequency, which supplies the
// rotation's minus sign. Elements that are not rotated get frequency 0.
func rotary(o op.Rotary) write {
	return func(w *writer, in []string, operands []nn.Value) string {
		n, half := operands[0].Shape[2], o.Size/2
		frequencies, partners := make([]float32, n), make([]int, n)
		for head := range o.Heads {
			for pair := range half {
				a, b := head*o.Size+pair, head*o.Size+pair+half
				if o.Pairs {
					a, b = a+pair, a+pair+1
				}
				frequencies[a], frequencies[b] = -o.Frequency(pair), o.Frequency(pair)
				partners[a], partners[b] = b, a
			}
		}
		angles := []string{w.add("Mul", []string{w.reshape(in[1], 0, 0, 1), w.constant("frequencies", frequencies, n)}, "")}
		partner := w.add("Gather", []string{in[0], w.integers(partners...)}, "", onnx.Attribute{Name: "axis", Value: int64(2)})
		return w.add("Add", []string{
			w.add("Mul", []string{in[0], w.add("Cos", angles, "")}, ""),
			w.add("Mul", []string{partner, w.add("Sin", angles, "")}, ""),
		}, "")
	}
}

package cuda

import (
	"cmp"
	"fmt"
)

// Heads holds the dimensions of an op.Attention: the batch size (Rows), the number of heads (Count), the sequence
// length (Places) and the head size (Size). The input stores, for each position, the queries of all heads, then the
// keys, then the values.
type Heads struct {
	Rows, Count, Places, Size int
	Causal                    bool
}

// AttentionOptions selects a variant of attention. The zero value is plain multi-head attention.
type AttentionOptions struct {
	Groups int     // key-value heads, which must divide Heads.Count; 0 means Heads.Count
	Window int     // sliding window size, including the position itself; requires Heads.Causal; 0 means no limit
	Mask   Pointer // optional batch × sequence length key mask that is 0 at padding

	Dropout   float32 // dropout rate of the attention probabilities; the masks match those of op.Attention
	Keys      Pointer // for Dropout, one uint64 per row; a row with key 0 gets no dropout
	FirstHead int     // index of this tensor-parallel shard's first head, on which the dropout masks depend
}

// attentionKernels names the forward and backward kernels whose tiles have size columns.
type attentionKernels struct {
	size                   int
	forward, queries, keys string
}

// attention lists the kernels for heads that fit in a tile, in ascending order of size.
var attention = []attentionKernels{
	{32, "attention32", "attentionGradientQueries32", "attentionGradientKeys32"},
	{64, "attention64", "attentionGradientQueries64", "attentionGradientKeys64"},
	{128, "attention128", "attentionGradientQueries128", "attentionGradientKeys128"},
}

// slicedAttention handles larger heads without tensor cores. It recomputes the scores for each slice of a head.
var slicedAttention = attentionKernels{128, "attentionSliced", "attentionGradientQueriesSliced", "attentionGradientKeysSliced"}

// Attention computes softmax(q·kᵀ/√size)·v for each sequence and head. For the backward pass, it stores each
// query's log-sum-exp in the buffer saved, whose shape is batch × heads × sequence length.
func Attention(s *Stream, dst, saved, qkv Pointer, h Heads) error {
	return AttentionWith(s, dst, saved, qkv, h, AttentionOptions{})
}

// AttentionWith is Attention with options. A query whose keys are all masked gets zeros.
func AttentionWith(s *Stream, dst, saved, qkv Pointer, h Heads, o AttentionOptions) error {
	if err := h.check(o); err != nil {
		return err
	}
	kernels, tiles := s.device.chooseAttention(h)
	list := o.masks(append(s.list[:0], at(dst), at(saved), at(qkv)))
	return s.launch(kernels.forward, tiles, h.sizes(list, o)...)
}

// AttentionGradient computes the gradient of qkv from the output gradient g. The arguments result and saved are the
// output and the log-sum-exp values that Attention wrote.
func AttentionGradient(s *Stream, dst, result, saved, qkv, g Pointer, h Heads) error {
	return AttentionGradientWith(s, dst, result, saved, qkv, g, h, AttentionOptions{})
}

// AttentionGradientWith is AttentionGradient for the output of AttentionWith, and needs the same options.
func AttentionGradientWith(s *Stream, dst, result, saved, qkv, g Pointer, h Heads, o AttentionOptions) error {
	if err := h.check(o); err != nil {
		return err
	}
	n := h.Rows * h.Count * h.Places
	list := h.sizes(append(s.list[:0], at(s.scratch), at(result), at(g), size(n)), o)
	if err := s.launch("attentionProducts", s.over(32*n), list...); err != nil {
		return err
	}
	kernels, tiles := s.device.chooseAttention(h)
	list = h.sizes(o.masks(append(s.list[:0], at(dst), at(s.scratch), at(saved), at(qkv), at(g))), o)
	if err := s.launch(kernels.queries, tiles, list...); err != nil {
		return err
	}
	tiles.y = h.groups(o)
	return s.launch(kernels.keys, tiles, list...)
}

func (h Heads) groups(o AttentionOptions) int { return cmp.Or(o.Groups, h.Count) }

// check returns an error if the groups are unequal, or h is too large for the scratch buffer or for 32-bit offsets.
func (h Heads) check(o AttentionOptions) error {
	elements := int64(h.Rows*h.Places) * int64((h.Count+2*h.groups(o))*h.Size)
	switch {
	case o.Groups != 0 && h.Count%o.Groups != 0:
		return fmt.Errorf("attention with %d heads in %d groups: want equal groups", h.Count, o.Groups)
	case h.Rows*h.Count*h.Places > scratchBytes/4:
		return fmt.Errorf("attention of %d × %d × %d queries: the GPU kernels support at most %d", h.Rows, h.Count, h.Places, scratchBytes/4)
	case elements >= 1<<31:
		return fmt.Errorf("attention of %d elements: sizes must be less than 2³¹", elements)
	}
	return nil
}

// chooseAttention returns the kernels for h and their launch grid. A thread block covers 32 positions, or 64 with
// tensor cores.
func (d *Device) chooseAttention(h Heads) (attentionKernels, grid) {
	tiles := grid{(h.Places + 31) / 32, h.Count, h.Rows, 256}
	for _, a := range attention {
		if h.Size > a.size {
			continue
		}
		if d.Rounding != Exact {
			tiles = grid{(h.Places + 63) / 64, h.Count, h.Rows, 128}
		}
		return attentionKernels{a.size, d.rounded(a.forward), d.rounded(a.queries), d.rounded(a.keys)}, tiles
	}
	tiles.x *= (h.Size + slicedAttention.size - 1) / slicedAttention.size
	return slicedAttention, tiles
}

// masks appends the fields of Masks in src/attention.cu.
func (o AttentionOptions) masks(to []argument) []argument {
	return append(to, at(o.Mask), at(o.Keys), number((1-o.Dropout)*(1<<24)), number(1/(1-o.Dropout)))
}

// sizes appends the fields of Heads in src/scores.h.
func (h Heads) sizes(to []argument, o AttentionOptions) []argument {
	window := min(cmp.Or(o.Window, h.Places), h.Places)
	return append(to, size(h.Count), size(h.Places), size(h.Size), whether(h.Causal), size(h.groups(o)), size(window), size(o.FirstHead))
}

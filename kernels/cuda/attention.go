package cuda

import (
	"cmp"
	"fmt"
	"math"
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
	return attendInChunks(s, dst, saved, qkv, h, o, h.chunkRows(o))
}

// attendInChunks launches the forward kernel for at most rows sequences at a time.
func attendInChunks(s *Stream, dst, saved, qkv Pointer, h Heads, o AttentionOptions, rows int) error {
	for first := 0; first < h.Rows; first += rows {
		c := h.chunk(o, first, rows)
		kernels, tiles := s.device.chooseAttention(c.Heads)
		list := c.options.masks(append(s.list[:0], at(dst.At(c.output)), at(saved.At(c.saved)), at(qkv.At(c.input))))
		if err := s.launch(kernels.forward, tiles, h.sizes(list, o)...); err != nil {
			return err
		}
	}
	return nil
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
	return attentionGradientInChunks(s, dst, result, saved, qkv, g, h, o, h.chunkRows(o))
}

// attentionGradientInChunks launches the backward kernels for at most rows sequences at a time.
func attentionGradientInChunks(s *Stream, dst, result, saved, qkv, g Pointer, h Heads, o AttentionOptions, rows int) error {
	for first := 0; first < h.Rows; first += rows {
		c := h.chunk(o, first, rows)
		n := c.Rows * h.queries()
		list := append(s.list[:0], at(s.scratch), at(result.At(c.output)), at(g.At(c.output)), size(n))
		if err := s.launch("attentionProducts", s.over(32*n), h.sizes(list, o)...); err != nil {
			return err
		}
		kernels, tiles := s.device.chooseAttention(c.Heads)
		list = append(s.list[:0], at(dst.At(c.input)), at(s.scratch), at(saved.At(c.saved)), at(qkv.At(c.input)), at(g.At(c.output)))
		list = h.sizes(c.options.masks(list), o)
		if err := s.launch(kernels.queries, tiles, list...); err != nil {
			return err
		}
		tiles.y = h.groups(o)
		if err := s.launch(kernels.keys, tiles, list...); err != nil {
			return err
		}
	}
	return nil
}

func (h Heads) groups(o AttentionOptions) int { return cmp.Or(o.Groups, h.Count) }

// queries returns the number of queries per sequence.
func (h Heads) queries() int { return h.Count * h.Places }

// elements returns the number of input elements per sequence.
func (h Heads) elements(o AttentionOptions) int { return h.Places * (h.Count + 2*h.groups(o)) * h.Size }

// check returns an error if the groups are unequal, or if a single sequence is too large for a launch.
func (h Heads) check(o AttentionOptions) error {
	switch {
	case o.Groups != 0 && h.Count%o.Groups != 0:
		return fmt.Errorf("attention with %d heads in %d groups: want equal groups", h.Count, o.Groups)
	case h.chunkRows(o) < 1:
		return fmt.Errorf("attention of %d queries and %d elements per sequence: the GPU kernels support at most %d and %d; use shorter sequences",
			h.queries(), h.elements(o), scratchBytes/4, math.MaxInt32)
	}
	return nil
}

// chunkRows returns how many sequences fit in one launch. The limits are the grid's depth, the scratch buffer, which
// holds a float32 per query, and the kernels' 32-bit offsets.
func (h Heads) chunkRows(o AttentionOptions) int {
	return min(mostBeside, scratchBytes/4/max(h.queries(), 1), math.MaxInt32/max(h.elements(o), 1))
}

// An attentionChunk is the part of a batch that one launch covers.
type attentionChunk struct {
	Heads
	options              AttentionOptions
	input, output, saved int // offsets of the first sequence, in elements
}

// chunk returns at most rows sequences of the batch, starting at first.
func (h Heads) chunk(o AttentionOptions, first, rows int) attentionChunk {
	h.Rows = min(rows, h.Rows-first)
	if o.Mask != 0 {
		o.Mask = o.Mask.At(first * h.Places)
	}
	if o.Keys != 0 {
		o.Keys = o.Keys.At(2 * first) // a key is as large as two elements
	}
	return attentionChunk{h, o, first * h.elements(o), first * h.queries() * h.Size, first * h.queries()}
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

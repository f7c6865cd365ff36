package cuda

import "fmt"

// Heads holds the dimensions of an op.Attention: the batch size (Rows), the number of heads (Count), the sequence
// length (Places) and the head size (Size). The input stores, for each position, the queries of all heads, then the
// keys, then the values.
type Heads struct {
	Rows, Count, Places, Size int
	Causal                    bool
}

// attention lists the names of the forward and backward attention kernels for each head size limit, in ascending
// order of that limit.
var attention = []struct {
	size                   int
	forward, queries, keys string
}{
	{32, "attention32", "attentionGradientQueries32", "attentionGradientKeys32"},
	{64, "attention64", "attentionGradientQueries64", "attentionGradientKeys64"},
	{128, "attention128", "attentionGradientQueries128", "attentionGradientKeys128"},
}

// Attention computes softmax(q·kᵀ/√size)·v for each sequence and head. For the backward pass, it stores each
// query's log-sum-exp in the buffer saved, whose shape is batch × heads × sequence length.
func Attention(s *Stream, dst, saved, qkv Pointer, h Heads) error {
	by, err := h.kernels()
	if err != nil {
		return err
	}
	return s.launch(s.device.rounded(attention[by].forward), s.device.tiles(h), h.sizes(append(s.list[:0], at(dst), at(saved), at(qkv)))...)
}

// AttentionGradient computes the gradient of qkv from the output gradient g. The arguments result and saved are the
// output and the log-sum-exp values that Attention wrote.
func AttentionGradient(s *Stream, dst, result, saved, qkv, g Pointer, h Heads) error {
	by, err := h.kernels()
	if err != nil {
		return err
	}
	n := h.Rows * h.Count * h.Places
	if err := s.launch("attentionProducts", s.over(32*n), h.sizes(append(s.list[:0], at(s.scratch), at(result), at(g), size(n)))...); err != nil {
		return err
	}
	list := h.sizes(append(s.list[:0], at(dst), at(s.scratch), at(saved), at(qkv), at(g)))
	if err := s.launch(s.device.rounded(attention[by].queries), s.device.tiles(h), list...); err != nil {
		return err
	}
	return s.launch(s.device.rounded(attention[by].keys), s.device.tiles(h), list...)
}

// kernels selects the attention kernels with the smallest head size limit that is sufficient for h, and returns
// their index in the variable attention. It returns an error if h is too large.
func (h Heads) kernels() (int, error) {
	if n := h.Rows * h.Count * h.Places; 4*n > scratchBytes {
		return 0, fmt.Errorf("attention of %d × %d × %d queries: the GPU kernels support at most %d", h.Rows, h.Count, h.Places, scratchBytes/4)
	}
	for i, a := range attention {
		if h.Size <= a.size {
			return i, nil
		}
	}
	return 0, fmt.Errorf("attention with head size %d: the GPU kernels support at most 128", h.Size)
}

// tiles returns the launch grid of the attention kernels for h. A thread block covers 32 positions, or 64 with
// tensor cores.
func (d *Device) tiles(h Heads) grid {
	if d.Rounding != Exact {
		return grid{(h.Places + 63) / 64, h.Count, h.Rows, 128}
	}
	return grid{(h.Places + 31) / 32, h.Count, h.Rows, 256}
}

func (h Heads) sizes(to []argument) []argument {
	return append(to, size(h.Count), size(h.Places), size(h.Size), whether(h.Causal))
}

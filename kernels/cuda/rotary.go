package cuda

// Rotation describes rotary position embeddings (RoPE) for a matrix with one row per token.
type Rotation struct {
	Rows, Width int
	Heads       int       // number of leading heads in a row to rotate
	Frequencies []float32 // angle per position of each pair; a head has twice as many elements
	Adjacent    bool      // pairs adjacent elements; otherwise elements that are half a head apart
}

// pairsPerLaunch is the number of frequencies that the kernel takes as arguments. The host computes them, because
// large positions would amplify any difference in rounding between the GPU and the CPU.
const pairsPerLaunch = 32

// Rotate applies RoPE to x in place. positions holds one float per row. Negated frequencies give the inverse
// rotation, which is the gradient.
func Rotate(s *Stream, x, positions Pointer, r Rotation) error {
	half := len(r.Frequencies)
	stride, partner := 1, half
	if r.Adjacent {
		stride, partner = 2, 1
	}
	for first := 0; first < half; first += pairsPerLaunch {
		pairs := min(pairsPerLaunch, half-first)
		n := r.Rows * r.Heads * pairs
		list := append(s.list[:0], at(x.At(first*stride)), at(positions), size(n), size(r.Width),
			size(r.Heads), size(2*half), size(pairs), size(stride), size(partner))
		for _, f := range r.Frequencies[first:][:pairs] {
			list = append(list, number(f))
		}
		if err := s.launch("rotary", s.over(n), list...); err != nil {
			return err
		}
	}
	return nil
}

package input

// targetIgnorer is a Model whose loss is a mean over the targets in one input, ignoring negative targets. Backward
// weights each row by the fraction of its targets that are not ignored.
type targetIgnorer interface {
	IgnorableTargets() (input int, ok bool)
}

// ignorableTargets returns the input of m that can have ignored targets. Its width is 0 if there is none.
func ignorableTargets(m Model, inputs []matrix) matrix {
	if m, ok := m.(targetIgnorer); ok {
		if input, ok := m.IgnorableTargets(); ok {
			return inputs[input]
		}
	}
	return matrix{}
}

// IgnoredIn returns the number of ignored targets in the rows from lo to hi.
func (f *Feed) IgnoredIn(lo, hi int) int {
	return negatives(f.targets.data[lo*f.targets.width : hi*f.targets.width])
}

// LossWeight returns the weight of a row's loss: the fraction of its targets that are not ignored, or 1 if the
// model ignores no targets.
func (f *Feed) LossWeight(row int) float64 {
	if f.targets.width == 0 {
		return 1
	}
	return CountedFraction(f.targets.data[row*f.targets.width:][:f.targets.width])
}

// CountedFraction returns the fraction of the given class indices that are not ignored.
func CountedFraction(classes []float32) float64 {
	return float64(len(classes)-negatives(classes)) / float64(len(classes))
}

func negatives(values []float32) (n int) {
	for _, v := range values {
		if v < 0 {
			n++
		}
	}
	return n
}

// TargetsPerSample returns the width of the input that can have ignored targets, or 0 if there is none.
func (f *Feed) TargetsPerSample() int { return f.targets.width }

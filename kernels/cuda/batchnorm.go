package cuda

// Channels describes a batch norm input of Rows × Channels × Pixels. The functions that take a mask expect one
// weight per row. A row with weight 0 is padding and may hold any values.
type Channels struct {
	Rows, Channels, Pixels int
	Eps                    float32 // added to variances
}

// BatchMoments computes three sums over the rows for each channel, and stores them in dst, which is 3 × channels. w
// is a row's weight in mask, each mean is over the row's pixels, and shift has one value per channel:
//
//	Σ w,  Σ w·mean(x − shift),  Σ w·mean((x − shift)²)
func BatchMoments(s *Stream, dst, x, mask, shift Pointer, c Channels) error {
	return s.launch("batchMoments", c.each(), at(dst), at(x), at(mask), at(shift), size(c.Rows), size(c.Channels), size(c.Pixels))
}

// Statistics holds the statistics that a batch norm uses. In training, Moments is the output of BatchMoments, and
// Mean is the shift that was passed to it. If Moments is null, Mean and Variance are the running statistics.
type Statistics struct{ Moments, Mean, Variance Pointer }

// BatchNorm normalizes each channel, multiplies it by its gain and adds its offset. If relu is set, it then applies
// ReLU.
func BatchNorm(s *Stream, dst, x, gain, offset Pointer, by Statistics, relu bool, c Channels) error {
	err := s.launch("batchNormFactors", s.over(c.Channels), at(s.scratch), at(gain), at(offset),
		at(by.Moments), at(by.Mean), at(by.Variance), size(c.Channels), number(c.Eps))
	if err != nil {
		return err
	}
	return s.launch("batchNorm", s.over(c.count()), at(dst), at(x), at(s.scratch), size(c.count()), size(c.Channels), size(c.Pixels), whether(relu))
}

// BatchNormSums computes, for each channel, the sum of the output gradient g and the sum of g times the normalized
// x. These are the gradients of the offset and the gain. dst is 2 × channels.
func BatchNormSums(s *Stream, dst, x, mask, g Pointer, by Statistics, c Channels) error {
	return s.launch("batchNormSums", c.each(), at(dst), at(x), at(mask), at(g), at(by.Moments), at(by.Mean),
		size(c.Rows), size(c.Channels), size(c.Pixels), number(c.Eps))
}

// BatchNormGradient computes the gradient of x. sums is the result of BatchNormSums, and must cover the same rows
// as by.Moments.
func BatchNormGradient(s *Stream, dst, x, mask, g, gain, sums Pointer, by Statistics, c Channels) error {
	err := s.launch("batchNormGradientFactors", s.over(c.Channels), at(s.scratch), at(gain), at(sums),
		at(by.Moments), at(by.Mean), size(c.Channels), size(c.Pixels), number(c.Eps))
	if err != nil {
		return err
	}
	return s.launch("batchNormGradient", s.over(c.count()), at(dst), at(x), at(mask), at(g), at(s.scratch), size(c.count()), size(c.Channels), size(c.Pixels))
}

func (c Channels) count() int { return c.Rows * c.Channels * c.Pixels }

func (c Channels) each() grid { return blocks(c.Channels, c.Rows*c.Pixels) }

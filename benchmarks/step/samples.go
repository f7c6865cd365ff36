package main

import "github.com/gorun-ml/gorun/worker/nn"

// samples is a synthetic data set that torch_step.py reproduces exactly. Each epoch is a single batch, and
// successive epochs cycle through a few distinct batches.
type samples struct {
	batch           int
	inputs, targets [][]float32
}

func newSamples(shape nn.Shape, batch, pool int, draw func(i int, shape nn.Shape) (input, target []float32)) *samples {
	s := &samples{batch: batch}
	for i := range batch * pool {
		in, target := draw(i, shape)
		s.inputs, s.targets = append(s.inputs, in), append(s.targets, target)
	}
	return s
}

// Len returns the number of samples per epoch, which is one batch.
func (s *samples) Len() int { return s.batch }

// Row copies a sample of the first epoch.
func (s *samples) Row(sample int, inputs ...[]float32) error { return s.RowIn(0, sample, inputs...) }

// RowIn copies the input and the target of the given sample of an epoch into inputs[0] and inputs[1].
func (s *samples) RowIn(epoch, sample int, inputs ...[]float32) error {
	i := (epoch*s.batch + sample) % len(s.inputs)
	copy(inputs[0], s.inputs[i])
	copy(inputs[1], s.targets[i])
	return nil
}

// image returns a class-specific pattern with added noise, and its class.
func image(i int, shape nn.Shape) (input, target []float32) {
	size := shape.Size()
	label := mix(uint64(i)) % 10
	input = make([]float32, size)
	for j := range input {
		noise := unit(1<<40 + uint64(i*size+j))
		pattern := unit(1<<41 + label*uint64(size) + uint64(j))
		input[j] = noise + 0.5*pattern - 0.75
	}
	return input, []float32{float32(label)}
}

// text returns a token sequence in which three of four tokens follow from the previous one. The target is the same
// sequence shifted by one.
func text(i int, shape nn.Shape) (input, target []float32) {
	length := shape.Size()
	tokens, token := make([]float32, length+1), uint64(0)
	for k := range tokens {
		at := uint64(i*(length+1) + k)
		token = (5*token + 17) % 256
		if mix(1<<42+at)%4 == 0 {
			token = mix(1<<43+at) % 256
		}
		tokens[k] = float32(token)
	}
	return tokens[:length], tokens[1:]
}

// mix is the finalizer of splitmix64.
func mix(z uint64) uint64 {
	z += 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// unit hashes z to a number in [0, 1).
func unit(z uint64) float32 { return float32(mix(z)>>40) / (1 << 24) }

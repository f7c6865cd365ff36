package graph

import (
	"fmt"
	"math/rand/v2"
)

// gorgonia's distributions of random nodes.
const (
	uniformNoise  = iota // between a and b
	gaussianNoise        // with mean a and standard deviation b
	binomialNoise        // of a trials with probability b
)

// maxBinomialTrials limits the time per element, because the trials are drawn one by one.
const maxBinomialTrials = 256

// noiseInput gives a Machine's program the values of a random node. gorgonia's own operator is seeded from the clock,
// so a step could not be repeated with it.
type noiseInput struct {
	distribution uint64
	a, b         float64
	data         []float32
}

func newNoiseInput(n stockNode) (noiseInput, error) {
	noise := noiseInput{n.field("which").Uint(), n.field("a").Float(), n.field("b").Float(), make([]float32, n.Shape().TotalSize())}
	if noise.distribution == binomialNoise && noise.a > maxBinomialTrials {
		return noise, fmt.Errorf("G.BinomialRandomNode has more than %d trials", maxBinomialTrials)
	}
	return noise, nil
}

func (n noiseInput) fill(random *rand.Rand) {
	for i := range n.data {
		switch n.distribution {
		case uniformNoise:
			// Stay clear of both ends, which rounding would reach and a logarithm can't take.
			n.data[i] = float32(n.a + (n.b-n.a)*(float64(random.Uint32()>>9)+0.5)*0x1p-23)
		case gaussianNoise:
			n.data[i] = float32(n.a + n.b*random.NormFloat64())
		default:
			n.data[i] = 0
			for range int(n.a) {
				if random.Float64() < n.b {
					n.data[i]++
				}
			}
		}
	}
}

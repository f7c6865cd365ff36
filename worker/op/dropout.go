package op

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// Dropout sets numbers to 0 with probability P while training and divides the others by
// 1 − P (Srivastava et al. 2014). Which ones hangs from the seed, the epoch, the sample, the
// layer's name and the place alone: a sample loses the same wherever it is computed, and no
// two layers the same.
type Dropout struct {
	P     float32
	Layer string
}

// Shape is x's.
func (d Dropout) Shape(in []Shape) (Shape, error) {
	if !(d.P >= 0 && d.P < 1) {
		return nil, fmt.Errorf("dropout of %s with probability %g: want 0 or more, and less than 1", d.Layer, d.P)
	}
	if d.Layer == "" {
		return nil, errors.New("dropout without the name of its layer, by which it differs from others: give it one")
	}
	s, err := alike("dropout", 1, in)
	if err == nil && len(s) == 0 {
		return nil, fmt.Errorf("dropout of %s: want an operand with rows", d.Layer)
	}
	return s, err
}

// Backward drops the same of the gradient.
func (d Dropout) Backward([]Shape) Backward { return Backward{[]Step{{d, []Ref{Given}}}, []int{0}} }

// InPlace says that the result may take x's memory.
func (Dropout) InPlace() {}

// Random says that it hangs from the step.
func (Dropout) Random() {}

// Run goes over x once. Rows that are padding become 0.
func (d Dropout) Run(c *Call) {
	out, x := c.Out.Data, c.In[0].Data
	if !c.Draw.Train || d.P == 0 {
		copy(out, x)
		return
	}
	rows := c.Out.Shape[0]
	if rows == 0 {
		return
	}
	key, samples, n := d.key(c.Draw), d.samples(c.Draw), len(out)/rows
	for _, sample := range samples[:min(rows, len(samples))] {
		vec.Dropout(out[:n], x, mix(key, uint64(sample)), d.P)
		out, x = out[n:], x[n:]
	}
	clear(out)
}

// samples are those of a step's rows.
func (d Dropout) samples(of Draw) []int {
	if of.Samples == nil {
		panic(fmt.Sprintf("dropout of %s: the step has not said which samples its rows are", d.Layer))
	}
	return of.Samples
}

// key is what a step's bits in this layer hang from.
func (d Dropout) key(of Draw) uint64 {
	key := mix(of.Seed, uint64(of.Epoch))
	for _, b := range []byte(d.Layer) {
		key = mix(key, uint64(b))
	}
	return key
}

// mix makes one key of two, by the finaliser of SplitMix64 (Steele et al. 2014).
func mix(a, b uint64) uint64 {
	z := (a ^ 0x9E3779B97F4A7C15) + b*0xD1342543DE82EF95
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

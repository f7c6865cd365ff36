package op

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// Dropout zeroes each element with probability P during training, and divides the remaining elements by 1 − P
// (Srivastava et al. 2014). The mask depends only on the seed, the epoch, the sample ID, the layer's name and the
// element's index. A sample therefore gets the same mask on any rank, and each layer gets a different mask.
type Dropout struct {
	P     float32
	Layer string
}

// Shape returns the result's shape, which is that of the first operand.
func (d Dropout) Shape(in []Shape) (Shape, error) {
	if !(d.P >= 0 && d.P < 1) {
		return nil, fmt.Errorf("dropout of %s with probability %g: want 0 or more, and less than 1", d.Layer, d.P)
	}
	if d.Layer == "" {
		return nil, errors.New("dropout has no layer name: set Layer to a unique name, which seeds its mask")
	}
	s, err := alike("dropout", 1, in)
	if err == nil && len(s) == 0 {
		return nil, fmt.Errorf("dropout of %s: want an operand with a batch dimension", d.Layer)
	}
	return s, err
}

// Backward applies the forward pass's dropout mask to the gradient.
func (d Dropout) Backward([]Shape) Backward { return Backward{[]Step{{d, []Ref{Given}}}, []int{0}} }

// InPlace marks that the result may overwrite the first operand.
func (Dropout) InPlace() {}

// Random marks the result as dependent on the step's seed, epoch and sample IDs (see Draw).
func (Dropout) Random() {}

// Run applies the dropout mask on the CPU, and sets padding rows to 0. In evaluation it only copies the operand.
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
	samples := min(rows, len(d.samples(c.Draw)))
	parallel.For(samples, c.passes(2), bind(d, c), func(c bound[Dropout], _ *parallel.Thread, lo, hi int) {
		key, n := c.op.key(c.Draw), len(c.Out.Data)/c.Out.Shape[0]
		for r := lo; r < hi; r++ {
			vec.Dropout(c.Out.Data[r*n:][:n], c.In[0].Data[r*n:], mix(key, uint64(c.Draw.Samples[r])), c.op.P)
		}
	})
	clear(out[samples*(len(out)/rows):])
}

// samples returns the sample ID of each row of the batch. It panics if the IDs were not set.
func (d Dropout) samples(of Draw) []int {
	if of.Samples == nil {
		panic(fmt.Sprintf("dropout of %s: the step has no sample IDs (Draw.Samples is nil)", d.Layer))
	}
	return of.Samples
}

// key returns the random key from which this layer's dropout masks derive. It combines the seed, the epoch and the
// layer's name.
func (d Dropout) key(of Draw) uint64 {
	key := mix(of.Seed, uint64(of.Epoch))
	for _, b := range []byte(d.Layer) {
		key = mix(key, uint64(b))
	}
	return key
}

// mix combines two keys with the SplitMix64 finalizer (Steele et al. 2014).
func mix(a, b uint64) uint64 {
	z := (a ^ 0x9E3779B97F4A7C15) + b*0xD1342543DE82EF95
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

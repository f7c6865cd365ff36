package generate

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/op"
)

// outliers corrects the rounding errors of an 8-bit head for the few input features that are far larger than the
// rest (Dettmers et al. 2022, LLM.int8()). Such a feature multiplies the errors of its weights, and the head passes
// them straight to the logits. In GPT-2, four features are 100 to 500 times the median.
type outliers struct {
	features []int
	errors   *gemm.Int8Matrix // features × outputs: the exact weights minus the quantized ones
}

const (
	outlierGain = 4  // relative to the median
	maxOutliers = 32 // one quantization group, which costs the same however full it is
)

// outlierFeatures returns the features that a normalization layer with the given gains amplifies far more than the
// others. Judging by the gains needs no calibration text.
func outlierFeatures(gains []float32) []int {
	size := func(feature int) float64 { return math.Abs(float64(gains[feature])) }
	order := make([]int, len(gains))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(size(b), size(a)) })
	n := 0
	for n < maxOutliers && size(order[n]) > outlierGain*size(order[len(order)/2]) {
		n++
	}
	return order[:n]
}

// newOutliers returns the correction for the given features of a head. exact holds its weights, as outputs × inputs.
func newOutliers(q *gemm.Quantizer, features []int, exact []float32, inputs int, quantized *gemm.Int8Matrix) *outliers {
	outputs := len(exact) / inputs
	errors := make([]float32, 0, outputs*len(features))
	for j := range outputs {
		for _, i := range features {
			errors = append(errors, exact[j*inputs+i]-quantized.At(i, j))
		}
	}
	return &outliers{features, q.Quantize(errors, len(features), outputs, true)}
}

// correct adds the correction for the input row x to its outputs y.
func (o *outliers) correct(w *op.Workspace, y, x []float32, threads int) {
	large := w.Floats(len(o.features))
	for i, feature := range o.features {
		large[i] = x[feature]
	}
	o.errors.Multiply(&w.Product, y, large, y, threads)
}

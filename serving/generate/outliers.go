package generate

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/op"
)

// outliers corrects the rounding errors of a language model's 8-bit output layer (LM head) for the few input
// features that are far larger than the rest (Dettmers et al. 2022, LLM.int8()). Such a feature magnifies the
// rounding errors of its weights, which go straight into the logits. In GPT-2, four features are 100 to 500 times
// the median.
type outliers struct {
	features []int
	errors   *gemm.Int8Matrix // features × outputs: the exact weights minus the quantized ones
}

const (
	outlierGain = 4  // relative to the median
	maxOutliers = 32 // one quantization group, which costs the same however full it is
)

// outlierFeatures returns the indexes of the features that a normalization layer amplifies far more than the
// others. gains holds the layer's per-feature scale weights. Using these instead of measured activations avoids the
// need for calibration data.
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

// newOutliers returns the correction for the quantization errors of the model's output layer in the given input
// features. exact holds the layer's unquantized weights, as outputs × inputs.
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

// correct removes from y, the logits that the 8-bit output layer computed for the input row x, the quantization
// error that is due to x's outlier features.
func (o *outliers) correct(w *op.Workspace, y, x []float32, threads int) {
	large := w.Floats(len(o.features))
	for i, feature := range o.features {
		large[i] = x[feature]
	}
	o.errors.Multiply(&w.Product, y, large, y, threads)
}

// Package learn saves models trained on tabular data as bundles, which gorun predict and gorun serve load like any
// other bundle. Start with [Save]. The subpackages read tables (table), preprocess them (encode) and train models
// (trees, linear, cluster, factors, neighbours).
package learn

import "github.com/gorun-ml/gorun/serving/onnx"

// A Link is the function that turns a model's raw scores into its prediction.
type Link int

// The link functions.
const (
	// None returns the scores unchanged, as for regression or PCA.
	None Link = iota
	// Logistic applies the sigmoid to a single score, the logit of the second of two classes.
	Logistic
	// Softmax applies the softmax to one logit per class.
	Softmax
	// Exp exponentiates the score, which is the logarithm of the prediction.
	Exp
	// Nearest returns the index of the nearest cluster, given one score per cluster that is higher for nearer
	// clusters.
	Nearest
)

// A Model is a trained model, or a preprocessing step whose output feeds the next model in a chain.
type Model interface {
	// ONNX returns the model as a graph. Its only input is "input", float32 [N, columns], laid out like
	// table.Block.Dense. Its only output is "output", float32 [N, K], which holds raw scores or the input of the
	// next model.
	ONNX() (*onnx.Model, error)
	// Link returns the function that turns the scores into predictions. Only the last model's Link in a chain is
	// used.
	Link() Link
	// Metrics returns the training metrics to record in the bundle, by name.
	Metrics() map[string]float64
}

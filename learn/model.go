// Package learn saves what was learnt from a table as a bundle, which gorun predict and gorun
// serve take as any other. The packages below it read tables and learn from them.
package learn

import "github.com/gorun-ml/gorun/serving/onnx"

// A Link says how the raw scores of a model become its answer.
type Link int

// The links.
const (
	// None answers with the scores: a regression's number, or components.
	None Link = iota
	// Logistic takes one score, the logit of the second of two classes.
	Logistic
	// Softmax takes a logit for each class.
	Softmax
	// Exp takes the logarithm of the answer.
	Exp
	// Nearest takes a score for each cluster, larger for nearer ones, and answers with the
	// nearest cluster's number.
	Nearest
)

// A Model is what a learner has found, or a step that prepares the columns for the next.
type Model interface {
	// ONNX returns the model as a graph. Its one input is "input", float32 [N, columns], as
	// table.Block.Dense has it. Its one output is "output", float32 [N, K]: raw scores, or the
	// columns of the next model.
	ONNX() (*onnx.Model, error)
	// Link says what the scores mean. Only that of a chain's last model counts.
	Link() Link
	// Metrics are what the bundle records of the training, by name.
	Metrics() map[string]float64
}

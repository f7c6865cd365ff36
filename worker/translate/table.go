package translate

import (
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// A family maps the names of related ONNX operators to their translators. Each family has its own file.
type family map[string]func(g *graph, n *onnx.Node) error

// operators maps the name of every supported ONNX operator to its translator.
var operators = table(
	features(), categories(), linearModels(), vectorMachines(), trees(),
	arithmetic(), functions(), comparisons(), casts(), shapes(), selections(), constants(),
	reductions(), products(), softmaxes(), norms(), images(), quantized(),
	activations(), resizes(), places(), elements(), orders(), losses(), recurrent(), bitwise(), sums(),
	attentions(), samples(), dataDependent(), control(),
)

func table(families ...family) family {
	all := make(family)
	for _, f := range families {
		for name, translate := range f {
			all[name] = translate
		}
	}
	return all
}

// Known returns the sorted names of the supported ONNX operators.
func Known() []string { return slices.Sorted(maps.Keys(operators)) }

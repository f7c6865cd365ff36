package forest

import (
	"errors"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// lists holds the attributes of an ONNX TreeEnsembleRegressor node, which describe all trees as parallel arrays.
type lists struct {
	trees, nodes, features, left, right, missingLeft []int64 // for each node
	thresholds, covers                               []float32
	modes                                            []string

	leafTrees, leaves, outputs []int64 // for each leaf
	values                     []float32

	base []float32
}

func (l *lists) integers() map[string]*[]int64 {
	return map[string]*[]int64{
		"nodes_treeids": &l.trees, "nodes_nodeids": &l.nodes, "nodes_featureids": &l.features,
		"nodes_truenodeids": &l.left, "nodes_falsenodeids": &l.right, "nodes_missing_value_tracks_true": &l.missingLeft,
		"target_treeids": &l.leafTrees, "target_nodeids": &l.leaves, "target_ids": &l.outputs,
	}
}

func (l *lists) floats() map[string]*[]float32 {
	return map[string]*[]float32{
		"nodes_values": &l.thresholds, "nodes_hitrates": &l.covers, "target_weights": &l.values, "base_values": &l.base,
	}
}

func (l *lists) attributes() []onnx.Attribute {
	return slices.Concat(sorted(l.integers()), sorted(l.floats()), []onnx.Attribute{{Name: "nodes_modes", Value: l.modes}})
}

func sorted[T any](lists map[string]*[]T) (attributes []onnx.Attribute) {
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		attributes = append(attributes, onnx.Attribute{Name: name, Value: *lists[name]})
	}
	return attributes
}

// listsOf returns the attributes of the TreeEnsembleRegressor node n, sharing its memory. It returns an error if
// they are incomplete or include unsupported attributes.
func listsOf(n *onnx.Node) (*lists, error) {
	l := &lists{}
	for name, list := range l.integers() {
		*list, _ = n.Attribute(name).([]int64)
	}
	for name, list := range l.floats() {
		*list, _ = n.Attribute(name).([]float32)
	}
	l.modes, _ = n.Attribute("nodes_modes").([]string)
	nodes := []int{len(l.trees), len(l.nodes), len(l.features), len(l.left), len(l.right), len(l.missingLeft), len(l.thresholds), len(l.covers), len(l.modes)}
	leaves := []int{len(l.leafTrees), len(l.leaves), len(l.outputs), len(l.values)}
	if slices.Min(nodes) != slices.Max(nodes) || slices.Min(leaves) != slices.Max(leaves) || len(l.nodes) == 0 {
		return nil, errors.New("the lists of nodes or leaves are incomplete")
	}
	// Each other attribute would change what the lists mean.
	if len(n.Attributes) != len(nodes)+len(leaves)+2 || n.Attribute("n_targets") != int64(len(l.base)) {
		return nil, errors.New("the scores aren't plain sums of leaves and base values")
	}
	return l, nil
}

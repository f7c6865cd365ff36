package forest

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving/onnx"
)

const (
	ensemble = "ai.onnx.ml.TreeEnsembleRegressor"
	lookUp   = "ai.onnx.ml.LabelEncoder"
)

// ONNX converts the forest to an ONNX model. The model reads "input", float32 [N, columns], and writes the scores
// to "output". Node.Value and Node.Cover are rounded to float32. The covers are stored in the attribute
// nodes_hitrates.
//
// A categorical split tests membership in a set. The ONNX operator has no such test, and a chain of comparisons
// would cost one node per member. Each set therefore becomes an extra input column, 0 for left and 1 for right.
// That column is looked up beforehand in a table, called sides here:
//
//	input ─ Reshape ─┬──────────────────────────────────────────────┬─ Concat ─ TreeEnsembleRegressor
//	                 └─ Gather ─ LabelEncoder ─ Gather from sides ──┘
//	                    a column  its row of sides  [rows, sets]       once for each column with sets
//
// The Reshape is a no-op. It lets FromONNX find the number of columns when another model precedes the forest.
func (f *Forest) ONNX() (*onnx.Model, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	m := &onnx.Model{
		Name: "trees", Producer: "gorun",
		Sets:    []onnx.Set{{Version: onnx.OperatorSet}, {Domain: "ai.onnx.ml", Version: 3}},
		Inputs:  []onnx.Value{{Name: "input", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: f.Columns}}}},
		Outputs: []onnx.Value{{Name: "output", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "N"}, {Size: len(f.Base)}}}},
		Tensors: []onnx.Tensor{integers("shape", []int{2}, 0, int64(f.Columns))},
	}
	b := onnxbuild.Into(&m.Nodes)
	features := b.Add("Reshape", "columns", []string{"input", "shape"})
	parts, places := []string{features}, map[string]int{}
	sets := f.sets()
	for _, column := range slices.Sorted(maps.Keys(sets)) {
		for _, n := range sets[column] {
			places[n.key()] = f.Columns + len(places)
		}
		parts = append(parts, f.addSides(m, column, sets[column]))
	}
	if len(parts) > 1 {
		features = b.Add("Concat", "features", parts, onnx.Attribute{Name: "axis", Value: int64(1)})
	}
	b.Add(ensemble, "output", []string{features}, f.attributes(places)...)
	return m, nil
}

// sets returns the forest's distinct categorical splits, grouped by the column that they test. Each is represented
// by one of the nodes that use it.
func (f *Forest) sets() map[int32][]*Node {
	sets, seen := map[int32][]*Node{}, map[string]bool{}
	for _, t := range f.Trees {
		for i := range t.Nodes {
			if n := &t.Nodes[i]; n.Feature >= 0 && len(n.Set) > 0 && !seen[n.key()] {
				seen[n.key()] = true
				sets[n.Feature] = append(sets[n.Feature], n)
			}
		}
	}
	return sets
}

// key returns a string that is equal for categorical splits that route all rows the same way.
func (n *Node) key() string {
	key := binary.AppendVarint([]byte{bit(n.MissingLeft)}, int64(n.Feature))
	for _, c := range n.Set {
		key = binary.AppendVarint(key, int64(c))
	}
	return string(key)
}

// addSides adds ONNX nodes that evaluate the categorical splits on one column with a lookup table. They produce one
// extra column per split, which is 0 where a row goes left and 1 where it goes right. addSides returns the name of
// that output. Row 0 of the table is for missing and unknown values, and row 1 is for categories that are in no
// split's Set.
func (f *Forest) addSides(m *onnx.Model, column int32, splits []*Node) string {
	keys, rows := make([]float32, f.Categories[column]), make([]int64, f.Categories[column])
	for c := range keys {
		keys[c], rows[c] = float32(c), 1
	}
	right := slices.Repeat([]byte{1}, len(splits))
	sides := slices.Repeat(right, 2)
	for i, n := range splits {
		sides[i] = bit(!n.MissingLeft)
		for _, c := range n.Set {
			if rows[c] == 1 {
				rows[c], sides = int64(len(sides)/len(splits)), append(sides, right...)
			}
			sides[int(rows[c])*len(splits)+i] = 0
		}
	}
	name := func(what string) string { return fmt.Sprintf("column%d.%s", column, what) }
	m.Tensors = append(m.Tensors, integers(name("place"), nil, int64(column)),
		onnx.Tensor{Name: name("bytes"), Type: onnx.Uint8, Shape: []int{len(sides) / len(splits), len(splits)}, Data: sides})
	b := onnxbuild.Into(&m.Nodes)
	cells := b.Add("Gather", name("cells"), []string{"columns", name("place")}, onnx.Attribute{Name: "axis", Value: int64(1)})
	row := b.Add(lookUp, name("row"), []string{cells}, onnx.Attribute{Name: "keys_floats", Value: keys},
		onnx.Attribute{Name: "values_int64s", Value: rows}, onnx.Attribute{Name: "default_int64", Value: int64(0)})
	table := b.Add("Cast", name("table"), []string{name("bytes")}, onnx.Attribute{Name: "to", Value: int64(onnx.Float32)})
	return b.Add("Gather", name("sides"), []string{table, row})
}

// attributes returns the attributes of the ONNX TreeEnsembleRegressor node for f. places maps each categorical
// split, by Node.key, to the extra input column that encodes it.
func (f *Forest) attributes(places map[string]int) []onnx.Attribute {
	trees, grown := slices.Clip(f.Trees), make([]bool, len(f.Base))
	for _, t := range trees {
		grown[t.Output] = true
	}
	var l lists
	for k, b := range f.Base {
		l.base = append(l.base, float32(b))
		if !grown[k] { // ONNX Runtime leaves out the base value of a score that no leaf adds to
			trees = append(trees, Tree{Nodes: []Node{{Feature: -1}}, Output: k})
		}
	}
	for k, t := range trees {
		for i, n := range t.Nodes {
			mode := "BRANCH_LEQ"
			switch {
			case n.Feature < 0:
				l.leafTrees, l.leaves = append(l.leafTrees, int64(k)), append(l.leaves, int64(i))
				l.outputs, l.values = append(l.outputs, int64(t.Output)), append(l.values, float32(n.Value))
				mode, n = "LEAF", Node{Cover: n.Cover}
			case len(n.Set) > 0:
				n.Feature, n.Threshold, n.MissingLeft = int32(places[n.key()]), 0.5, false
			}
			l.trees, l.nodes, l.modes = append(l.trees, int64(k)), append(l.nodes, int64(i)), append(l.modes, mode)
			l.features, l.thresholds = append(l.features, int64(n.Feature)), append(l.thresholds, n.Threshold)
			l.left, l.right = append(l.left, int64(n.Left)), append(l.right, int64(n.Right))
			l.missingLeft, l.covers = append(l.missingLeft, int64(bit(n.MissingLeft))), append(l.covers, float32(n.Cover))
		}
	}
	return append(l.attributes(), onnx.Attribute{Name: "n_targets", Value: int64(len(f.Base))})
}

func integers(name string, shape []int, values ...int64) onnx.Tensor {
	t := onnx.Tensor{Name: name, Type: onnx.Int64, Shape: shape}
	for _, v := range values {
		t.Data = binary.LittleEndian.AppendUint64(t.Data, uint64(v))
	}
	return t
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

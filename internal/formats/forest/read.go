package forest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// ErrNoTrees is returned for a model that contains no tree ensemble.
var ErrNoTrees = errors.New("the model has no trees")

// FromONNX recovers a forest written by Forest.ONNX, except for Node.Gain. m must have passed its Check method. Its
// graph may chain other models before and after the forest. input is the ONNX value that feeds the forest, and
// m.Until(input) is the model that computes it.
func FromONNX(m *onnx.Model) (f *Forest, input onnx.Value, err error) {
	r := reader{model: m, producers: map[string]*onnx.Node{}}
	var trees []*onnx.Node
	for i := range m.Nodes {
		n := &m.Nodes[i]
		for _, name := range n.Out {
			r.producers[name] = n
		}
		if n.Op == ensemble {
			trees = append(trees, n)
		}
	}
	if len(trees) == 0 {
		return nil, input, ErrNoTrees
	}
	if len(trees) > 1 {
		return nil, input, fmt.Errorf("the model has %d forests: want one", len(trees))
	}
	if input.Name, err = r.read(trees[0]); err != nil {
		return nil, onnx.Value{}, fmt.Errorf("the trees aren't as gorun writes them: %w", err)
	}
	input.Type, input.Shape = onnx.Float32, []onnx.Dim{{Name: "N"}, {Size: r.forest.Columns}}
	return &r.forest, input, nil
}

// mostColumns is the maximum number of input columns of a forest that is read from ONNX. It limits the allocation
// that a small file can cause, and is also the limit of exact integers in float32.
const mostColumns = 1 << 24

// reader recovers a Forest from an ONNX graph. It follows the graph's edges back from the tree ensemble node,
// because values are renamed when several models are chained.
type reader struct {
	model     *onnx.Model
	producers map[string]*onnx.Node
	forest    Forest
	splits    []Node // the categorical split that each extra lookup column encodes
}

// producer returns the node that outputs value if it has the given operator and operand count, and otherwise nil.
func (r *reader) producer(value, op string, operands int) *onnx.Node {
	if n := r.producers[value]; n != nil && n.Op == op && len(n.In) == operands {
		return n
	}
	return nil
}

// integer returns the last element of the named tensor of the model. It returns -1 unless that tensor exists and
// has exactly count int64 elements.
func (r *reader) integer(name string, count int) int64 {
	t := r.model.Tensor(name)
	if t == nil || t.Type != onnx.Int64 || len(t.Data) != 8*count {
		return -1
	}
	return int64(binary.LittleEndian.Uint64(t.Data[8*count-8:]))
}

func (r *reader) read(trees *onnx.Node) (input string, err error) {
	if len(trees.In) != 1 {
		return "", fmt.Errorf("they have %d operands", len(trees.In))
	}
	parts := trees.In
	if n := r.producers[parts[0]]; n != nil && n.Op == "Concat" && len(n.In) > 0 {
		parts = n.In
	}
	shaped := r.producer(parts[0], "Reshape", 2)
	if shaped == nil {
		return "", errors.New("the number of columns is unknown")
	}
	columns := r.integer(shaped.In[1], 2)
	if columns < 1 || columns > mostColumns {
		return "", fmt.Errorf("%d columns: want 1 to %d", columns, mostColumns)
	}
	r.forest.Columns = int(columns)
	for _, part := range parts[1:] {
		if !r.readSides(part, parts[0]) {
			return "", fmt.Errorf("%s isn't looked up by a column's categories", part)
		}
	}
	l, err := listsOf(trees)
	if err != nil {
		return "", err
	}
	if err := r.readTrees(l); err != nil {
		return "", err
	}
	return shaped.In[0], r.forest.check()
}

// readSides is the inverse of Forest.addSides. It recovers the categorical splits on one column from the ONNX nodes
// that look up whether a row goes left or right. The arguments name the output of that lookup (sides) and the
// forest's input (columns). It reports whether the nodes have the expected form.
func (r *reader) readSides(sides, columns string) bool {
	gather := r.producer(sides, "Gather", 2)
	if gather == nil {
		return false
	}
	cast, encoder := r.producer(gather.In[0], "Cast", 1), r.producer(gather.In[1], lookUp, 1)
	if cast == nil || encoder == nil {
		return false
	}
	table, cells := r.model.Tensor(cast.In[0]), r.producer(encoder.In[0], "Gather", 2)
	if table == nil || table.Type != onnx.Uint8 || len(table.Shape) != 2 || len(table.Data) == 0 || cells == nil || cells.In[0] != columns {
		return false
	}
	f, column := &r.forest, r.integer(cells.In[1], 1)
	if f.Categories == nil {
		f.Categories = make([]int, f.Columns)
	}
	if column < 0 || column >= int64(f.Columns) || f.Categories[column] != 0 {
		return false
	}
	rows, _ := encoder.Attribute("values_int64s").([]int64)
	f.Categories[column] = len(rows)
	splits, taken := make([]Node, table.Shape[1]), make([]bool, table.Shape[0])
	for i := range splits {
		splits[i] = Node{Feature: int32(column), MissingLeft: table.Data[i] == 0}
	}
	for c, row := range rows {
		if row == 1 {
			continue
		}
		if row < 1 || row >= int64(len(taken)) || taken[row] {
			return false
		}
		taken[row] = true
		for i, side := range table.Data[int(row)*len(splits):][:len(splits)] {
			if side == 0 {
				splits[i].Set = append(splits[i].Set, int32(c))
			}
		}
	}
	r.splits = append(r.splits, splits...)
	return !slices.ContainsFunc(splits, func(n Node) bool { return len(n.Set) == 0 })
}

func (r *reader) readTrees(l *lists) error {
	f := &r.forest
	for _, b := range l.base {
		f.Base = append(f.Base, float64(b))
	}
	leaf := 0
	for i, mode := range l.modes {
		if l.nodes[i] == 0 || i == 0 {
			f.Trees = append(f.Trees, Tree{Output: -1})
		}
		t := &f.Trees[len(f.Trees)-1]
		if l.trees[i] != int64(len(f.Trees)-1) || l.nodes[i] != int64(len(t.Nodes)) {
			return fmt.Errorf("node %d of tree %d is out of order", l.nodes[i], l.trees[i])
		}
		n := Node{Feature: -1}
		switch feature := l.features[i]; {
		case mode == "LEAF":
			if leaf == len(l.leaves) || l.leafTrees[leaf] != l.trees[i] || l.leaves[leaf] != l.nodes[i] ||
				l.outputs[leaf] < 0 || t.Output >= 0 && int64(t.Output) != l.outputs[leaf] {
				return fmt.Errorf("the leaves of tree %d don't add to one score, in order", l.trees[i])
			}
			t.Output, n.Value = int(l.outputs[leaf]), float64(l.values[leaf])
			leaf++
		case mode != "BRANCH_LEQ" || feature < 0 || feature >= int64(f.Columns+len(r.splits)):
			return fmt.Errorf("node %d of tree %d is a %s by column %d", l.nodes[i], l.trees[i], mode, feature)
		case feature < int64(f.Columns):
			n = Node{Feature: int32(feature), Threshold: l.thresholds[i], MissingLeft: l.missingLeft[i] != 0}
		default:
			n = r.splits[int(feature)-f.Columns]
		}
		n.Left, n.Right, n.Cover = narrow(l.left[i]), narrow(l.right[i]), float64(l.covers[i])
		t.Nodes = append(t.Nodes, n)
	}
	if leaf != len(l.leaves) {
		return fmt.Errorf("%d values for %d leaves", len(l.leaves), leaf)
	}
	return nil
}

// narrow converts a node index to int32, such that an out-of-range index stays out of range.
func narrow(i int64) int32 { return int32(min(max(i, -1), math.MaxInt32)) }

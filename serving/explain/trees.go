package explain

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/gorun-ml/gorun/internal/formats/forest"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// trees holds what TreeSHAP needs of a tree ensemble model: the forest, and the mapping from its feature columns to
// the model's input columns.
type trees struct {
	forest  *forest.Forest
	sources []int      // the input column behind each of the forest's columns
	prepare *sync.Pool // engines that compute the forest's columns; nil if it reads the input directly
}

// links are the ONNX operators that may follow a tree ensemble in a model that TreeSHAP explains. They convert
// scores to predictions while keeping each score tied to its class.
var links = []string{"Identity", "Neg", "Concat", "Sigmoid", "Softmax", "Exp", "ArgMax", "Gather"}

func (e *Explainer) readTrees() (*trees, error) {
	m, err := e.graph()
	if err != nil {
		return nil, err
	}
	f, input, err := forest.FromONNX(m)
	if err != nil {
		return nil, err
	}
	last := slices.IndexFunc(m.Nodes, func(n onnx.Node) bool { return n.Op == "ai.onnx.ml.TreeEnsembleRegressor" })
	for _, n := range m.Nodes[last+1:] {
		if !slices.Contains(links, n.Op) {
			return nil, fmt.Errorf("node %s (%s) post-processes the trees' scores", n.Name, n.Op)
		}
	}
	if s := e.model.Outputs[e.output]; isDynamic(s) || s.Row() != len(f.Base) && (s.Row() != 2 || len(f.Base) != 1) {
		return nil, fmt.Errorf("output %s does not have one tree score per value", s.Name)
	}
	before, own := m.Until(input), e.model.Inputs[0]
	t := &trees{forest: f, sources: sources(before, own)}
	if len(e.model.Inputs) > 1 || len(t.sources) != f.Columns {
		return nil, errors.New("a feature of the trees combines several input columns, as in PCA")
	}
	if input.Name != own.Name {
		first, err := engine.Load(before)
		if err != nil {
			return nil, err
		}
		t.prepare = &sync.Pool{New: func() any { return first.Clone() }}
	}
	return t, nil
}

// sources traces input columns through an encoder's nodes. For each column of m's output, it returns the input
// column that it derives from. It returns nil if a node may combine columns.
func sources(m *onnx.Model, input serving.Spec) []int {
	own := make([]int, input.Row())
	for i := range own {
		own[i] = i
	}
	of := map[string][]int{input.Name: own}
	for _, n := range m.Nodes {
		if len(n.In) == 0 {
			return nil
		}
		from, across := of[n.In[0]], n.Attribute("axis") == any(int64(1))
		var made []int
		switch {
		case slices.Contains([]string{"Identity", "ai.onnx.ml.Imputer", "ai.onnx.ml.Scaler", "ai.onnx.ml.LabelEncoder"}, n.Op):
			made = from
		case n.Op == "ai.onnx.ml.OneHotEncoder" && len(from) == 1:
			slots, _ := n.Attribute("cats_int64s").([]int64)
			made = slices.Repeat(from, len(slots))
		case n.Op == "Concat" && across:
			for _, name := range n.In {
				made = append(made, of[name]...)
			}
		case n.Op == "Gather" && len(n.In) == 2 && across:
			made = chosen(from, m.Tensor(n.In[1]))
		case n.Op == "Gather" && len(n.In) == 2 && len(of[n.In[1]]) == 1: // a category's row in a lookup table
			if table := m.Tensor(n.In[0]); table != nil && len(table.Shape) == 2 {
				made = slices.Repeat(of[n.In[1]], table.Shape[1])
			}
		}
		if len(made) == 0 {
			return nil
		}
		of[n.Out[0]] = made
	}
	return of[m.Outputs[0].Name]
}

// chosen applies an ONNX Gather to a list of columns: it returns those at the constant indexes in places, or nil if
// places does not hold valid indexes.
func chosen(columns []int, places *onnx.Tensor) (some []int) {
	if places == nil || places.Type != onnx.Int64 {
		return nil
	}
	for place := range slices.Chunk(places.Data, 8) {
		at := binary.LittleEndian.Uint64(place)
		if at >= uint64(len(columns)) {
			return nil
		}
		some = append(some, columns[at])
	}
	return some
}

// shapley computes the attributions with TreeSHAP. Each input column gets the sum of the SHAP values of the tree
// features derived from it.
func (q *request) shapley() error {
	t, err := q.trees()
	if err != nil {
		return err
	}
	prepared := q.row
	if t.prepare != nil {
		e := t.prepare.Get().(serving.Engine)
		defer t.prepare.Put(e)
		if prepared, err = e.Run(q.row); err != nil {
			return err
		}
	}
	f := t.forest
	row := make([]float32, f.Columns)
	for i, v := range numbers(prepared[0]) {
		row[i] = float32(v)
	}
	values := make([]float64, len(f.Base)*(f.Columns+1))
	f.SHAP(row, values)
	score, sign := q.place, 1.0
	if len(f.Base) == 1 && q.model.Outputs[q.output].Row() == 2 { // the single score is the logit of the second class
		score, sign = 0, float64(2*q.place-1)
	}
	values = values[score*(f.Columns+1):][:f.Columns+1]
	x := q.found
	x.Output, x.Value, x.Base = "score", sign*sum(values), sign*values[f.Columns]
	x.Attributions = make([]float64, elements(q.row))
	for c, source := range t.sources {
		x.Attributions[source] += sign * values[c]
	}
	return nil
}

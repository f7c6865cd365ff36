package answer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// The column names that Annotate gives to outputs with one element per row.
const (
	label       = "label"
	logit       = "logit" // or a regression value: only a bundle's labels tell them apart
	probability = "probability"
)

// Annotate records in the Columns of m's outputs what [For] needs to know and only the graph shows: which integer is
// a label, which label each score belongs to, and whether a single score is a logit or a probability. Values cannot
// show that, since 0.3 may be either. An engine calls Annotate when it loads a model.
func Annotate(m *onnx.Model, outputs []serving.Spec) {
	var values []string
	indexes := false
	for i, s := range outputs {
		if Width(s.Shape) != 1 {
			continue
		}
		part := m.Until(onnx.Value{Name: s.Name})
		last := lastOperator(part, s.Name)
		switch {
		case mayBeLabel(s):
			if slices.ContainsFunc(part.Nodes, choosesClass) {
				outputs[i].Columns, values, indexes = []string{label}, Values(part), choosesClass(last)
			}
		case slices.Contains([]string{"Sigmoid", "HardSigmoid", "Softmax"}, last.Op) || last.Attribute("post_transform") == any("LOGISTIC"):
			outputs[i].Columns = []string{probability}
		case slices.Contains([]string{"Gemm", "MatMul", "Conv", "Add", "Mul", "Sum", "ReduceSum", "ReduceMean", "GlobalAveragePool"}, last.Op):
			outputs[i].Columns = []string{logit}
		}
	}
	for i, s := range outputs {
		if width := Width(s.Shape); numeric.IsFloat(s.Type) && width > 1 && (len(values) == width || values == nil && indexes) {
			outputs[i].Columns = orIndexes(values, width)
		}
	}
}

func choosesClass(n onnx.Node) bool {
	return n.Op == "ArgMax" || n.Op == "ArgMin" || strings.HasSuffix(n.Op, "Classifier")
}

// lastOperator returns the node that computes the named value, ignoring nodes that only select, reshape, convert or
// scale elements. It returns the zero Node if there is none.
func lastOperator(m *onnx.Model, name string) (last onnx.Node) {
	ignored := []string{"Identity", "Cast", "Reshape", "Flatten", "Squeeze", "Unsqueeze", "Gather", "Slice", "Clip", "QuantizeLinear", "DequantizeLinear"}
	for _, n := range slices.Backward(m.Nodes) {
		if !slices.Contains(n.Out, name) || len(n.In) == 0 {
			continue
		}
		scales := (n.Op == "Mul" || n.Op == "Div") && len(n.In) == 2 && constant(m, n.In[1]) != nil
		if !scales && !slices.Contains(ignored, n.Op) {
			return n
		}
		name = n.In[0]
	}
	return last
}

// Values returns the class labels that a graph contains, in the order of its scores, or nil. They are an attribute of
// an ONNX-ML classifier or ZipMap, or a constant that is indexed by the chosen class.
func Values(m *onnx.Model) (values []string) {
	types := map[onnx.Type]serving.Type{onnx.String: serving.BYTES, onnx.Int64: serving.INT64, onnx.Int32: serving.INT32}
	for _, n := range slices.Backward(m.Nodes) {
		values, _ = n.Attribute("classlabels_strings").([]string)
		for _, name := range []string{"classlabels_ints", "classlabels_int64s"} {
			numbers, _ := n.Attribute(name).([]int64)
			for _, v := range numbers {
				values = append(values, strconv.FormatInt(v, 10))
			}
		}
		if (n.Op == "Gather" || n.Op == "ai.onnx.ml.ArrayFeatureExtractor") && len(n.In) == 2 {
			t := constant(m, n.In[0])
			if t != nil && types[t.Type] != "" && slices.ContainsFunc(m.Until(onnx.Value{Name: n.In[1]}).Nodes, choosesClass) {
				values = Texts(serving.Tensor{Type: types[t.Type], Data: t.Data})
			}
		}
		if len(values) > 0 {
			return values
		}
	}
	return nil
}

// constant returns the initializer or the value of the Constant node with the given name, or nil.
func constant(m *onnx.Model, name string) *onnx.Tensor {
	for _, n := range m.Nodes {
		if t, ok := n.Attribute("value").(onnx.Tensor); ok && n.Op == "Constant" && slices.Contains(n.Out, name) {
			return &t
		}
	}
	return m.Tensor(name)
}

package bundle

import (
	"fmt"
	"testing"

	"github.com/gorun-ml/gorun/serving/onnx"
)

func TestColumnsThatDiffer(t *testing.T) {
	from := &Preprocessing{Columns: []string{"age", "carrier", "day", "hour", "zone"}, Table: &Table{
		Categories: map[string][]string{"carrier": {"AA", "UA"}, "zone": {"a"}}, Kinds: map[string]string{"day": "date"},
	}}
	to := &Preprocessing{Columns: []string{"zone", "age", "carrier", "hour", "night"}, Table: &Table{
		Categories: map[string][]string{"carrier": {"AA", "DL"}, "hour": {"1", "2"}, "zone": {"a"}}, Kinds: map[string]string{"night": "boolean"},
	}}
	want := `[{carrier 2 categories, with "UA" 2 categories, with "DL"} {day dates } {hour numbers 2 categories} {night  booleans}]`
	if got := fmt.Sprint(columnChanges(from, to)); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if got := len(columnChanges(from, nil)) + len(columnChanges(nil, nil)) + len(columnChanges(to, to)); got != len(from.Columns) {
		t.Errorf("%d changes beside a network, want %d", got, len(from.Columns))
	}
}

func TestTreesAreCounted(t *testing.T) {
	forest := onnx.Node{Op: "ai.onnx.ml.TreeEnsembleRegressor", Attributes: []onnx.Attribute{{Name: "nodes_treeids", Value: []int64{0, 0, 0, 1, 2, 2, 2}}}}
	if got := trees(&onnx.Model{Nodes: []onnx.Node{{Op: "Neg"}, forest}}); got != 3 {
		t.Errorf("%d trees, want 3", got)
	}
}

package tablefile

import (
	"fmt"
	"strings"
	"testing"
)

// The file is from pyarrow. It has an ID, a tensor of shape (2, 2, 3), and that tensor with a permutation.
func TestLayoutHasTheShapeOfArrowTensors(t *testing.T) {
	files, _, err := List("testdata/tensors.parquet")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Open(files[0], Options{})
	if err != nil {
		t.Fatal(err)
	}
	if list, err := r.Layout(map[int]bool{1: true}); err != nil || fmt.Sprint(list[1].Shape) != "[2 2 3]" {
		t.Errorf("%v, %v, want the shape [2 2 3]", list, err)
	}
	if _, err := r.Layout(map[int]bool{2: true}); !strings.Contains(fmt.Sprint(err), "permutation [2 0 1]") {
		t.Errorf("a permuted tensor: %v", err)
	}
}

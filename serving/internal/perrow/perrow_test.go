package perrow

import (
	"testing"

	"github.com/gorun-ml/gorun/serving"
)

// shapes is a model that declares the shapes of one input and one output.
type shapes struct{ in, out []int }

func (s shapes) Inputs() []serving.Spec  { return []serving.Spec{{Shape: s.in}} }
func (s shapes) Outputs() []serving.Spec { return []serving.Spec{{Shape: s.out}} }

func TestCheck(t *testing.T) {
	batched := []int{serving.Open, 4}
	for _, c := range []struct {
		name  string
		model shapes
		got   []int
		rows  int
		ok    bool
	}{
		{"a batch", shapes{batched, batched}, []int{3, 4}, 3, true},
		{"twice as many rows", shapes{batched, batched}, []int{6, 4}, 3, false},
		{"a weight whose size matches", shapes{batched, []int{3, 4}}, []int{3, 4}, 3, false},
		{"a fixed batch size", shapes{[]int{3, 4}, []int{3, 4}}, []int{3, 4}, 3, true},
		{"a whole output for one row", shapes{batched, []int{1, 4}}, []int{1, 4}, 1, true},
		{"an undeclared shape", shapes{batched, nil}, []int{3, 4}, 3, true},
		{"a scalar", shapes{batched, nil}, nil, 3, false},
	} {
		if err := Check(c.model, []serving.Tensor{{Shape: c.got}}, c.rows); (err == nil) != c.ok {
			t.Errorf("%s: got error %v, want success %v", c.name, err, c.ok)
		}
	}
}

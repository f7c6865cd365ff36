package tabular_test

import (
	"encoding/json"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// FuzzRows gives any text to each reader. What one takes becomes an input that fits the model.
func FuzzRows(f *testing.F) {
	for _, seed := range []string{`{"1":2,"2":"a","3":"2020-01-01"}`, `[null,"z",0]`, "3;2;1\n;a;1,5\n", "1,b,\n", "+1 qid:2 1:0.5 2:a 9:1 # c", "\x01\x00\x00\x00a"} {
		f.Add([]byte(seed), true)
		f.Add([]byte(seed), false)
	}
	input := serving.Spec{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, 3}}
	f.Fuzz(func(t *testing.T, text []byte, sparse bool) {
		r := tabular.For(&bundle.Preprocessing{Columns: []string{"1", "2", "3"}, Table: &bundle.Table{
			Sparse: sparse, Categories: map[string][]string{"2": {"a", "b"}}, Kinds: map[string]string{"3": "date"},
		}}, []serving.Spec{input})
		fits := func(in []serving.Tensor) {
			if err := input.Check(&in[0]); err != nil {
				t.Errorf("%q: %v", text, err)
			}
		}
		if rows, _, err := r.CSV(text); err == nil {
			fits(rows.Input(0, rows.Len(), nil))
		}
		if rows, err := r.Objects([]json.RawMessage{text}); err == nil {
			fits(rows.Input(0, 1, nil))
		}
		if rows := r.Rows(); rows.Libsvm(string(text)) == nil {
			fits(rows.Input(0, 1, nil))
		}
		cell := func(name string, t serving.Type) serving.Tensor {
			return serving.Tensor{Name: name, Type: t, Shape: []int{1}, Data: text}
		}
		if in, err := r.Read([]serving.Tensor{cell("1", serving.BYTES), cell("2", serving.FP64), cell("3", serving.BYTES)}); err == nil {
			fits(in)
		}
	})
}

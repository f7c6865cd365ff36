package rowinput

import (
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
)

func TestEveryRowOfARequestIsRead(t *testing.T) {
	for _, c := range []struct {
		width int
		body  string
		rows  int
	}{
		{2, "a,b\n0.1,0.5\n,\n0.9,0.5\n", 3},
		{2, "a,b\n,\n\n,\n", 2},
		{2, ",\na,b\n1,2\n", 1},
		{2, ",\n0.1,0.5\n,\n", 3},
		{2, "0.1,\n,\n0.9,0.5\n", 3},
		{2, ",\n", 1},
		{1, "a\n1\n\n3\n", 3},
		{1, "\n1\n\"\"\n", 3},
	} {
		about := &bundle.Preprocessing{Columns: []string{"a", "b"}[:c.width], Table: &bundle.Table{}}
		r := ForTable(about, []serving.Spec{{Name: "input", Type: serving.FP32, Shape: []int{serving.Open, c.width}}})
		rows, _, err := r.CSV([]byte(c.body))
		if err != nil {
			t.Errorf("%q: %v", c.body, err)
		} else if rows.Len() != c.rows {
			t.Errorf("%q has %d rows, want %d", c.body, rows.Len(), c.rows)
		}
	}
}

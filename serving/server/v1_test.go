package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// zeros returns outputs of the given shapes, named y0, y1, …. A dynamic first dimension is the number of rows.
type zeros struct {
	input  []int
	shapes [][]int
}

func (z zeros) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: z.input}}
}

func (z zeros) Outputs() (specs []serving.Spec) {
	for i, shape := range z.shapes {
		specs = append(specs, serving.Spec{Name: fmt.Sprint("y", i), Type: serving.INT8, Shape: shape})
	}
	return specs
}

func (z zeros) Run(in []serving.Tensor) (out []serving.Tensor, err error) {
	for _, s := range z.Outputs() {
		t, size := serving.Tensor{Name: s.Name, Type: s.Type}, 1
		for _, d := range s.Shape {
			if d == serving.Open {
				d = in[0].Rows()
			}
			t.Shape, size = append(t.Shape, d), size*d
		}
		t.Data = make([]byte, size)
		out = append(out, t)
	}
	return out, nil
}

func TestOutputsWithoutABatchDimension(t *testing.T) {
	const refusal = "whose first dimension is not the batch dimension: use POST /v2/models/m/infer"
	h, models := start(t, Config{})
	batch := []int{serving.Open, 1}
	weight := zeros{batch, [][]int{batch, {3, 1}}}
	for i, c := range []struct {
		model  zeros
		rows   int
		status int
		want   string
	}{
		{weight, 1, 400, "output y1 has the shape [3 1], " + refusal},
		{weight, 3, 400, "output y1 has the shape [3 1], " + refusal},
		{weight, 4, 400, "output y1 has the shape [3 1], " + refusal},
		{weight, 9, 400, "at most 8 are allowed"},
		{zeros{batch, [][]int{{3, 1}, batch}}, 2, 400, "output y0 has the shape [3 1], " + refusal},
		{zeros{batch, [][]int{batch, {}}}, 1, 400, "output y1 has the shape [], " + refusal},
		{zeros{batch, [][]int{{}}}, 1, 400, refusal},
		{zeros{batch, [][]int{batch, {1, 2}}}, 1, 200, `[{"y0":[0],"y1":[0,0]}]`},
		{zeros{batch, [][]int{{2, 2}, {2, 1}}}, 1, 200, `[{"y0":[0,0],"y1":[0]},{"y0":[0,0],"y1":[0]}]`},
		{zeros{[]int{2, 1}, [][]int{{2, 1}}}, 2, 200, `[[0],[0]]`},
	} {
		models.Put(&repository.Version{Model: "m", Number: i + 1, Queue: queue.New([]serving.Model{c.model}, 8, 64, nil)})
		body := `{"instances":[[1]` + strings.Repeat(",[1]", c.rows-1) + `]}`
		url := h.URL + "/v1/models/m:predict"
		if status, got := ask(t, "POST", url, body); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%v, %d rows: %d %s\nwant %d %s", c.model, c.rows, status, got, c.status, c.want)
		}
		if status, got := ask(t, "POST", url, body, "Accept", "text/csv"); status != c.status {
			t.Errorf("%v, %d rows as CSV: %d %s, want %d", c.model, c.rows, status, got, c.status)
		}
	}
}

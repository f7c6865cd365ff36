package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// flat takes a picture's pixels and answers with ten of them.
type flat struct{}

func (flat) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, 784}}}
}

func (flat) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open, 10}}}
}

func (flat) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := serving.Tensor{Name: "y", Type: serving.FP32, Shape: []int{in[0].Rows(), 10}}
	for i := range in[0].Rows() {
		out.Data = append(out.Data, in[0].Data[4*784*i:4*784*i+40]...)
	}
	return []serving.Tensor{out}, nil
}

// BenchmarkPredict is what a picture in JSON costs without a model and without a network.
func BenchmarkPredict(b *testing.B) {
	models := new(repository.Repository)
	defer models.Close()
	models.Put(&repository.Version{Model: "flat", Number: 1, Queue: queue.New([]serving.Model{flat{}}, 8, 64, nil)})
	h := New(models, Config{}).Handler()
	numbers := strings.Repeat("0,0,0.356863,0,0,", 156) + "1,0,0,0"
	for _, c := range []struct{ name, path, body string }{
		{"v1", "/v1/models/flat:predict", `{"instances":[[` + numbers + `]]}`},
		{"v2", "/v2/models/flat/infer", `{"inputs":[{"name":"x","datatype":"FP32","shape":[1,784],"data":[` + numbers + `]}]}`},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				r := httptest.NewRequest("POST", c.path, strings.NewReader(c.body))
				h.ServeHTTP(w, r)
				if w.Code != http.StatusOK {
					b.Fatal(w.Code, w.Body)
				}
			}
		})
	}
}

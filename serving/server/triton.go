package server

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/repository"
)

// tritonConfig handles GET /v2/models/M/config with Triton's ModelConfig. A max_batch_size above 0 tells clients
// that the dims omit the batch dimension. The server also accepts larger batches.
func (s *Server) tritonConfig(w http.ResponseWriter, _ *http.Request, v *repository.Version) error {
	inputs, outputs := v.Listed(), v.Queue.Outputs()
	maxBatch, firstDim := 256, 1
	if slices.ContainsFunc(slices.Concat(inputs, outputs), func(t serving.Spec) bool { return !t.Batched() || len(t.Shape) < 2 }) {
		maxBatch, firstDim = 0, 0 // Triton has no empty dims
	}
	list := func(specs []serving.Spec, fields map[string]any) (all []map[string]any) {
		for _, t := range specs {
			one := map[string]any{"name": t.Name, "dims": append([]int{}, t.Shape[firstDim:]...)}
			one["data_type"] = "TYPE_" + strings.Replace(string(t.Type), "BYTES", "STRING", 1)
			maps.Copy(one, fields)
			all = append(all, one)
		}
		return all
	}
	return answer(w, map[string]any{
		"name": v.Model, "platform": "onnx_gorun", "max_batch_size": maxBatch,
		"input": list(inputs, map[string]any{"format": "FORMAT_NONE"}), "output": list(outputs, nil),
	})
}

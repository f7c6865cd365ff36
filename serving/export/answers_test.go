package export_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
)

var keep = flag.String("keep", "", "a `folder` for the exported files with their inputs and outputs, for scripts/interop/onnxtrained.py")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// answers checks that the engine computes the wanted outputs from m's file, and returns the engine.
func answers(t *testing.T, m *onnx.Model, inputs []op.View, want ...op.View) *engine.Engine {
	t.Helper()
	file := must(m.Marshal())
	e, err := engine.Load(must(onnx.Parse(file)))
	if err != nil {
		t.Fatal(err)
	}
	if len(e.Inputs()) != len(inputs) || len(e.Outputs()) != len(want) {
		t.Fatalf("the model takes %v and answers %v, want %d inputs and %d outputs",
			e.Inputs(), e.Outputs(), len(inputs), len(want))
	}
	var request []serving.Tensor
	var kept onnx.Model
	for i, spec := range e.Inputs() {
		in := serving.Tensor{Name: spec.Name, Type: spec.Type, Shape: inputs[i].Shape, Data: kernels.Of(inputs[i].Data).Bytes}
		if spec.Type == serving.INT64 {
			var ids []int64
			for _, v := range inputs[i].Data {
				ids = append(ids, int64(v))
			}
			in.Data = kernels.Of(ids).Bytes
		}
		request = append(request, in)
		kept.Tensors = append(kept.Tensors, onnx.Tensor{Name: in.Name, Type: m.Inputs[i].Type, Shape: in.Shape, Data: in.Data})
	}
	out, err := e.Run(request)
	if err != nil {
		t.Fatal(err)
	}
	for i, w := range want {
		if !w.Shape.Equal(out[i].Shape) {
			t.Fatalf("%s has shape %v, want %v", out[i].Name, out[i].Shape, w.Shape)
		}
		largest := max(slices.Max(w.Data), -slices.Min(w.Data), 1e-30)
		for k, got := range kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[i].Data}) {
			if !approx.Equal(got/largest, w.Data[k]/largest, 1e-5) {
				t.Fatalf("inputs of %v: %s[%d] = %v, want %v", inputs[0].Shape, out[i].Name, k, got, w.Data[k])
			}
		}
		name := "want:" + out[i].Name
		kept.Tensors = append(kept.Tensors,
			onnx.Tensor{Name: name, Type: onnx.Float32, Shape: w.Shape, Data: kernels.Of(w.Data).Bytes})
		kept.Outputs = append(kept.Outputs, onnx.Value{Name: name, Type: onnx.Float32})
	}
	if *keep != "" {
		name := fmt.Sprintf("%s-%s", strings.ReplaceAll(t.Name(), "/", "-"), inputs[0].Shape.By())
		for end, data := range map[string][]byte{".onnx": file, ".case": must(kept.Marshal())} {
			if err := os.WriteFile(filepath.Join(*keep, name+end), data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return e
}

// ports lists what e takes and answers.
func ports(e *engine.Engine) string {
	list := fmt.Sprint(bundle.Ports(slices.Concat(e.Inputs(), e.Outputs())))
	return list[1 : len(list)-1]
}

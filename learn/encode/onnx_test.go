package encode

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

var cases = flag.String("cases", "", "a folder for models, rows and answers, which scripts/interop/onnx forests checks by ONNX Runtime")

func answers(m *onnx.Model, rows []float32) []float32 {
	columns := m.Inputs[0].Shape[1].Size
	in := serving.Tensor{Name: "input", Type: serving.FP32, Shape: []int{len(rows) / columns, columns}, Data: kernels.Of(rows).Bytes}
	out := must(must(engine.Load(m)).Run([]serving.Tensor{in}))[0]
	cells := make([]float32, len(out.Data)/4)
	must(binary.Decode(out.Data, binary.LittleEndian, cells))
	return cells
}

func TestEngineAnswersTheSame(t *testing.T) {
	for i, o := range []Options{
		{},
		{Impute: true, Scale: true},
		Numeric(),
		{Categories: Hash, Width: 8, Scale: true},
		{Categories: Target, Scale: true, Methods: map[string]Method{"sign": Keep}},
		{Categories: Target, Impute: true},
		{Categories: OneHot, Select: Correlation, Best: 2},
		{Categories: OneHot, LeastRows: 1000},
	} {
		dense := mixed(400, []int{0, 2, 3}[i%3])
		for _, stored := range []string{"dense", "sparse"} {
			train, name := dense, fmt.Sprint("encoder", i, stored)
			if stored == "sparse" {
				train = sparse(dense)
			}
			r := encoded(t, train, untargeted(train), o)
			file := must(must(r.ONNX()).Marshal())
			m := must(onnx.Parse(file))
			near(t, name, answers(m, dense.Dense), r.cells, 0)
			if engine.Mixes(m) {
				t.Errorf("%s: a server couldn't batch the rows of several clients", name)
			}
			if *cases != "" {
				c := must(json.Marshal(map[string][]byte{"model": file, "input": kernels.Of(dense.Dense).Bytes, "output": kernels.Of(r.cells).Bytes}))
				if err := os.WriteFile(filepath.Join(*cases, name+".json"), c, 0o644); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestUnknownCategoriesAreMissing(t *testing.T) {
	train := mixed(400, 3)
	for _, method := range []Method{OneHot, Hash, Target} {
		m := must(encoded(t, train, train, Options{Categories: method}).ONNX())
		row := slices.Repeat([]float32{1}, len(train.Columns))
		row[1] = nan
		want := answers(m, row)
		for _, row[1] = range []float32{-1, 4, 1.5, 1e30} {
			near(t, fmt.Sprint(method, " of ", row[1]), answers(m, row), want, 0)
		}
	}
}

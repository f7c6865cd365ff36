package forest

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
)

var cases = flag.String("cases", "", "a folder for models, rows and answers, which scripts/interop/onnx forests checks by ONNX Runtime")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run(m *onnx.Model, rows []float32) []float32 {
	columns := m.Inputs[0].Shape[1].Size
	in := serving.Tensor{Name: m.Inputs[0].Name, Type: serving.FP32, Shape: []int{len(rows) / columns, columns}}
	in.Data = must(binary.Append(nil, binary.LittleEndian, rows))
	out := must(must(engine.Load(m)).Run([]serving.Tensor{in}))[0]
	scores := make([]float32, len(out.Data)/4)
	must(binary.Decode(out.Data, binary.LittleEndian, scores))
	return scores
}

func TestEngineAnswersTheSame(t *testing.T) {
	for seed := range uint64(12) {
		f, rows := random(seed, int(seed), 5)
		file := must(must(f.ONNX()).Marshal())
		m := must(onnx.Parse(file))
		near(t, fmt.Sprint("seed ", seed, ": scores"), run(m, rows), scoresOf(f, rows), 1e-5)
		if engine.Mixes(m) {
			t.Errorf("seed %d: a server couldn't batch the rows of several clients", seed)
		}
		if *cases != "" {
			c := must(json.Marshal(map[string][]byte{
				"model": file, "input": must(binary.Append(nil, binary.LittleEndian, rows)),
				"output": must(binary.Append(nil, binary.LittleEndian, scoresOf(f, rows))),
			}))
			if err := os.WriteFile(filepath.Join(*cases, fmt.Sprint("forest", seed, ".json")), c, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A set costs a byte for each category that any set names, however many others the column has.
func TestSetsStaySmall(t *testing.T) {
	f, _ := random(1, 20, 6)
	f.Categories[3] = 5000
	nodes := 0
	for _, tree := range f.Trees {
		nodes += len(tree.Nodes)
	}
	most := 60*nodes + 230*len(f.sets()[3]) + 9*5000
	if size := len(must(must(f.ONNX()).Marshal())); size > most {
		t.Errorf("%d nodes take %d bytes, want at most %d", nodes, size, most)
	}
}

func TestFromONNXInAChain(t *testing.T) {
	for seed := range uint64(6) {
		f, rows := random(seed, 8, 5)
		m := must(f.ONNX()).Renamed(func(name string) string { return "1/" + name })
		m.Inputs[0].Name, m.Outputs[0].Name = "x", "y"
		m.Nodes = slices.Insert(m.Nodes, 0, onnx.Node{Op: "Neg", In: []string{"x"}, Out: []string{"1/input"}})
		onnxbuild.Into(&m.Nodes).Add("Sigmoid", "y", []string{"1/output"})
		m = must(onnx.Parse(must(m.Marshal())))
		got, input, err := FromONNX(m)
		if err != nil || !reflect.DeepEqual(got, f) {
			t.Fatalf("seed %d: another forest came back, with the error %v", seed, err)
		}
		negated := slices.Clone(rows)
		for i := range negated {
			negated[i] = -negated[i]
		}
		near(t, "scores", scoresOf(got, run(m.Until(input), negated)), scoresOf(f, rows), 0)
	}
}

func TestOtherModelsAreRefused(t *testing.T) {
	f, _ := random(1, 3, 3)
	if _, _, err := FromONNX(&onnx.Model{}); !errors.Is(err, ErrNoTrees) {
		t.Errorf("no trees: %v", err)
	}
	for want, change := range map[string]func(n *onnx.Node){
		"plain sums": func(n *onnx.Node) {
			n.Attributes = append(n.Attributes, onnx.Attribute{Name: "aggregate_function", Value: "MAX"})
		},
		"incomplete":      func(n *onnx.Node) { n.Attributes = n.Attributes[1:] },
		"is unknown":      func(n *onnx.Node) { n.In[0] = "input" },
		"BRANCH_GT":       func(n *onnx.Node) { n.Attribute("nodes_modes").([]string)[0] = "BRANCH_GT" },
		"no other parent": func(n *onnx.Node) { clear(n.Attribute("nodes_truenodeids").([]int64)) },
	} {
		m := must(f.ONNX())
		change(&m.Nodes[len(m.Nodes)-1])
		if _, _, err := FromONNX(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func FuzzFromONNX(f *testing.F) {
	for seed := range uint64(3) {
		forest, _ := random(seed, 2, 2)
		f.Add(must(must(forest.ONNX()).Marshal()))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		m, err := onnx.Parse(file)
		if err != nil {
			return
		}
		forest, _, err := FromONNX(m)
		if err != nil || forest.Columns > 1000 {
			return
		}
		row := make([]float32, forest.Columns)
		scoresOf(forest, row)
		forest.SHAP(row, make([]float64, len(forest.Base)*(forest.Columns+1)))
		if _, err := forest.ONNX(); err != nil {
			t.Errorf("what was read can't be written: %v", err)
		}
	})
}

// BenchmarkEngine answers 100 rows by 300 trees of depth 6, of whose splits two in five have sets.
func BenchmarkEngine(b *testing.B) {
	f, rows := random(0, 300, 6)
	m := must(f.ONNX())
	e := must(engine.Load(m))
	in := []serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{100, f.Columns}, Data: must(binary.Append(nil, binary.LittleEndian, rows))}}
	must(e.Run(in))
	for b.Loop() {
		must(e.Run(in))
	}
	b.ReportMetric(float64(len(must(m.Marshal()))), "file-bytes")
}

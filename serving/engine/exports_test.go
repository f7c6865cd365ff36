package engine

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"google.golang.org/protobuf/proto"
)

var exports = flag.String("exports", "", "a folder of models to answer instead, as scripts/fixtures/onnxexports.py makes it")

// TestExports has models of others answered: small ones that torch has exported, with random weights.
// Their inputs and ONNX Runtime's answers lie beside them.
func TestExports(t *testing.T) {
	var tests map[string]nodeTest
	if *exports != "" {
		tests = exportsIn(t, *exports)
	} else {
		tests = nodeTests(t, "testdata/exports.tar.zst")
		maps.Copy(tests, nodeTests(t, "testdata/exports-new.tar.zst"))
	}
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) {
			e, err := Open(tests[name]["model.onnx"])
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; tests[name][fmt.Sprintf("test_data_set_%d/input_0.pb", i)] != nil; i++ {
				off, err := tests[name].answered(e.(*Engine), i)
				if err != nil {
					t.Errorf("case %d: %v", i, err)
				}
				t.Logf("case %d: at most %.1g of the largest number from ONNX Runtime's", i, off)
			}
		})
	}
}

// exportsIn are the models in the folders of dir, but those that have none.
func exportsIn(t *testing.T, dir string) map[string]nodeTest {
	t.Helper()
	tests := make(map[string]nodeTest)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name, file, _ := strings.Cut(filepath.ToSlash(strings.TrimPrefix(path, dir+string(filepath.Separator))), "/")
		if tests[name] == nil {
			tests[name] = make(nodeTest)
		}
		tests[name][file], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(tests, func(_ string, n nodeTest) bool { return n["model.onnx"] == nil })
	return tests
}

// answered compares the engine's answer to a case with the one that is stored: it is off by that part of
// the largest number.
func (n nodeTest) answered(e *Engine, number int) (off float64, err error) {
	given, err := n.tensors(number, "input")
	if err != nil {
		return 0, err
	}
	for i := range given {
		given[i].Name = e.Inputs()[i].Name
	}
	in, _, err := serving.Arrange(e.Inputs(), given)
	if err != nil {
		return 0, err
	}
	out, err := e.Run(in)
	if err != nil {
		return 0, err
	}
	want, err := n.tensors(number, "output")
	if err != nil {
		return 0, err
	}
	for i, w := range want {
		part, err := near(out[i], w)
		if err != nil {
			return off, fmt.Errorf("output %s: %w", out[i].Name, err)
		}
		off = max(off, part)
	}
	return off, nil
}

// near allows each number to differ by a thousandth of the largest: many layers add up differently.
func near(got, want serving.Tensor) (off float64, err error) {
	if got.Type != want.Type || !slices.Equal(got.Shape, want.Shape) || len(got.Data) != len(want.Data) {
		return 0, fmt.Errorf("%s of shape %v, want %s of %v", got.Type, got.Shape, want.Type, want.Shape)
	}
	size := want.Type.Bytes()
	if size == 0 {
		return 0, errors.New("strings are not compared")
	}
	largest := 0.
	for i := 0; i < len(want.Data); i += size {
		x, y := real64(want.Type, got.Data[i:i+size]), real64(want.Type, want.Data[i:i+size])
		largest = max(largest, math.Abs(y))
		off = max(off, approx.Diff(x, y))
	}
	if !(off <= 1e-3*largest) {
		return off, fmt.Errorf("numbers of up to %v differ by up to %v", largest, off)
	}
	return off / max(largest, math.SmallestNonzeroFloat64), nil
}

// Torch's newer exporter keeps weights in a second file unless told otherwise, and nobody knows here where.
func TestWeightsInAnotherFileAreRefusedWithTheRemedy(t *testing.T) {
	file, err := proto.Marshal(&onnxpb.ModelProto{Graph: &onnxpb.GraphProto{Initializer: []*onnxpb.TensorProto{{
		Name: proto.String("w"), DataType: proto.Int32(1), DataLocation: onnxpb.TensorProto_EXTERNAL.Enum(),
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(file); err == nil || !strings.Contains(err.Error(), "tensor w is stored in an external file") || !strings.Contains(err.Error(), "gorun bundle add") {
		t.Errorf("%v", err)
	}
}

package engine

import (
	"archive/tar"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"github.com/gorun-ml/gorun/worker/translate"
	"github.com/klauspost/compress/zstd"
	"github.com/x448/float16"
	"google.golang.org/protobuf/proto"
)

var (
	update  = flag.Bool("update", false, "write testdata/node-tests.txt again")
	release = flag.String("nodes", "", "an archive of the node tests of another release of ONNX, whose verdicts are printed")
)

// nodeTest is a folder of ONNX's: files by their names within it.
type nodeTest map[string][]byte

// TestNodes compares every operator with ONNX Runtime, on the models that scripts/fixtures/onnxnodes.py wrote.
func TestNodes(t *testing.T) {
	// ONNX Runtime has no standard operator of these names. TestLearnedModels covers ai.onnx.ml.
	tested := map[string]bool{"Expm1": true, "Log1p": true, "GeGLU": true, "SwiGLU": true}
	tested["Constant"] = true // in the branches of If
	for name, test := range nodeTests(t, "testdata/nodes.tar.zst") {
		operator, _, _ := strings.Cut(name, "_")
		tested[operator] = true
		if verdict, why := test.run(); verdict != "right" {
			t.Errorf("%s is %s: %s", name, verdict, why)
		}
	}
	for _, operator := range translate.Known() {
		if !tested[operator] && !strings.HasPrefix(operator, "ai.onnx.ml.") {
			t.Errorf("%s has no test: add a case to scripts/fixtures/onnxnodes.py", operator)
		}
	}
}

// TestONNXNodes runs ONNX's own tests of nodes. What is answered has to be right. What isn't is
// refused, and testdata/node-tests.txt says why.
func TestONNXNodes(t *testing.T) {
	file := *release
	if file == "" {
		dir := os.Getenv("OUTSIDE_TESTDATA")
		if dir == "" {
			t.Skip("OUTSIDE_TESTDATA does not name a folder with ONNX's node tests: see docs/design/development.md")
		}
		file = filepath.Join(dir, "onnx", "onnx-node-1.12.tar.zst")
	}
	tests := nodeTests(t, file)
	var list strings.Builder
	counts := make(map[string]int)
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		verdict, why := tests[name].run()
		counts[verdict]++
		if verdict != "right" && verdict != "refused" {
			t.Errorf("%s is %s: %s", name, verdict, why)
		}
		fmt.Fprintln(&list, strings.TrimSpace(fmt.Sprintf("%s %s %s", verdict, name, strings.ReplaceAll(why, "\n", " | "))))
	}
	t.Log(counts)
	if *release != "" {
		t.Log(list.String())
		return
	}
	const golden = "testdata/node-tests.txt"
	if *update {
		if err := os.WriteFile(golden, []byte(list.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	was := strings.Split(string(want), "\n")
	for i, line := range strings.Split(list.String(), "\n") {
		if i >= len(was) || line != was[i] {
			t.Errorf("%s\n\tis not line %d of %s", line, i+1, golden)
		}
	}
}

func nodeTests(t testing.TB, file string) map[string]nodeTest {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := zstd.NewReader(f, zstd.WithDecoderMaxWindow(1<<30))
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	tests := make(map[string]nodeTest)
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return tests
		}
		if err != nil {
			t.Fatal(err)
		}
		parts := strings.SplitN(h.Name, "/", 3)
		if h.Typeflag != tar.TypeReg || len(parts) < 3 {
			continue
		}
		if tests[parts[1]] == nil {
			tests[parts[1]] = make(nodeTest)
		}
		if tests[parts[1]][parts[2]], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}

func (n nodeTest) run() (verdict, why string) {
	defer func() {
		if p := recover(); p != nil {
			verdict, why = "panicking", fmt.Sprint(p)
		}
	}()
	e, err := Open(n["model.onnx"])
	if err != nil {
		return "refused", err.Error()
	}
	given, err := n.tensors(0, "input")
	if err != nil {
		return "unreadable", err.Error()
	}
	for i := range given {
		v := e.(*Engine).model.onnx.Inputs[i]
		given[i].Name = v.Name
		if v.Type == onnx.BFloat16 {
			given[i].Type = serving.BF16 // stored as the bits
		}
	}
	given = slices.DeleteFunc(given, func(t serving.Tensor) bool { return e.(*Engine).model.onnx.Tensor(t.Name) != nil })
	in, _, err := serving.Arrange(e.Inputs(), given)
	if err != nil {
		return "refused", "request: " + err.Error()
	}
	out, err := e.Run(in)
	if err != nil {
		return "refused", "run: " + err.Error()
	}
	if err := apart(e, in, out); err != nil {
		return "mixing rows", err.Error()
	}
	want, err := n.tensors(0, "output")
	if err != nil {
		return "unreadable", err.Error()
	}
	for i, w := range want {
		if err := same(out[i], w); err != nil {
			return "wrong", fmt.Sprintf("output %s: %v", out[i].Name, err)
		}
	}
	return "right", ""
}

// apart compares the answer to a batch with those to its rows, unless the model says that they mix.
func apart(e serving.Engine, in, out []serving.Tensor) error {
	if e.(*Engine).Mixes() {
		return nil
	}
	for row := range in[0].Rows() {
		one := make([]serving.Tensor, len(in))
		for i := range in {
			one[i] = in[i].Part(row, row+1)
		}
		alone, err := e.Run(one)
		if err != nil {
			return err
		}
		for i := range out {
			if err := same(alone[i], out[i].Part(row, row+1)); err != nil {
				return fmt.Errorf("row %d alone: %w", row, err)
			}
		}
	}
	return nil
}

// tensors are the inputs or the outputs of a case.
func (n nodeTest) tensors(number int, kind string) (list []serving.Tensor, err error) {
	for i := 0; ; i++ {
		file, ok := n[fmt.Sprintf("test_data_set_%d/%s_%d.pb", number, kind, i)]
		if !ok {
			return list, nil
		}
		p := &onnxpb.TensorProto{}
		if err := proto.Unmarshal(file, p); err != nil {
			return nil, err
		}
		p.Name = proto.String("t")
		m := &onnxpb.ModelProto{Graph: &onnxpb.GraphProto{Initializer: []*onnxpb.TensorProto{p}, Output: []*onnxpb.ValueInfoProto{{Name: p.Name}}}}
		model, err := proto.Marshal(m)
		if err != nil {
			return nil, err
		}
		read, err := onnx.Parse(model)
		if err != nil {
			return nil, err
		}
		t := read.Tensors[0]
		list = append(list, serving.Tensor{Type: types[t.Type], Shape: t.Shape, Data: t.Data})
	}
}

// same compares as ONNX does: within a thousandth.
func same(got, want serving.Tensor) error {
	if got.Type == serving.BF16 && want.Type == serving.UINT16 { // as their bits are stored
		want.Type = serving.BF16
	}
	if got.Type != want.Type || !slices.Equal(got.Shape, want.Shape) {
		return fmt.Errorf("%s of shape %v, want %s of %v", got.Type, got.Shape, want.Type, want.Shape)
	}
	size := want.Type.Bytes()
	if size == 0 {
		if string(got.Data) != string(want.Data) {
			return fmt.Errorf("%q, want %q", got.Data, want.Data)
		}
		return nil
	}
	if len(got.Data) != len(want.Data) {
		return errors.New("the number of bytes differs")
	}
	for i := 0; i < len(want.Data); i += size {
		g, w := got.Data[i:i+size], want.Data[i:i+size]
		if string(g) == string(w) {
			continue
		}
		x, y := real64(want.Type, g), real64(want.Type, w)
		within := 1e-3
		switch want.Type { // their last bit
		case serving.FP16:
			within = 2e-3
		case serving.BF16:
			within = 1. / 64
		}
		if !(approx.Equal(x, y, 1e-7+within*math.Abs(y)) || math.IsNaN(x) && math.IsNaN(y) || x == y) {
			return fmt.Errorf("element %d of %v is %v, want %v", i/size, want.Shape, x, y)
		}
	}
	return nil
}

// real64 is a number with a fraction. Of whole ones each bit has to be right.
func real64(t serving.Type, data []byte) float64 {
	switch t {
	case serving.FP64:
		return math.Float64frombits(binary.LittleEndian.Uint64(data))
	case serving.FP32:
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(data)))
	case serving.FP16:
		return float64(float16.Frombits(binary.LittleEndian.Uint16(data)).Float32())
	case serving.BF16:
		return float64(math.Float32frombits(uint32(binary.LittleEndian.Uint16(data)) << 16))
	}
	whole := make([]byte, 8)
	copy(whole, data)
	return float64(binary.LittleEndian.Uint64(whole)) * 1e6
}

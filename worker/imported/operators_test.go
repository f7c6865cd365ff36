package imported

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/translate"
	"google.golang.org/protobuf/proto"
)

var update = flag.Bool("update", false, "write the lists of operators in testdata again")

const served = "../../serving/engine/testdata/"

// tensors are the inputs or the outputs of the first case of one of serving's tests.
func (f folder) tensors(kind string) (list []onnx.Tensor, err error) {
	for i := 0; ; i++ {
		file, ok := f[fmt.Sprintf("test_data_set_0/%s_%d.pb", kind, i)]
		if !ok {
			return list, nil
		}
		p := &onnxpb.TensorProto{}
		if err := proto.Unmarshal(file, p); err != nil {
			return nil, err
		}
		p.Name = proto.String("t")
		g := &onnxpb.GraphProto{Initializer: []*onnxpb.TensorProto{p}, Output: []*onnxpb.ValueInfoProto{{Name: p.Name}}}
		m, err := onnx.Parse(must(proto.Marshal(&onnxpb.ModelProto{Graph: g})))
		if err != nil {
			return nil, err
		}
		list = append(list, m.Tensors[0])
	}
}

// differences compares each gradient with central differences of the loss, at up to most places of each
// parameter. At a kink the gradient has to lie between the differences of the two sides.
func differences(m *model.Model, most int) error {
	random := rand.New(rand.NewPCG(1, 2))
	target, y := kernels.As[float32](m.Inputs()[1].Data), outputs(m)
	by, scale := make([]float64, len(y)), 0.
	for i := range y {
		target[i] = y[i] - float32(random.NormFloat64())*max(1, abs(y[i])/100)
		by[i] = float64(y[i] - target[i])
		scale += by[i] * by[i] * float64(y[i]) * float64(y[i])
	}
	start := slices.Clone(y)
	change := func() (sum float64) { // of the loss, as far as it is linear in the outputs
		for i, v := range outputs(m) {
			sum += by[i] * float64(v-start[i])
		}
		return sum
	}
	grads := gradients(m)
	for _, p := range m.Params() {
		x := kernels.As[float32](p.Data)
		for _, i := range random.Perm(len(x))[:min(most, len(x))] {
			was, got, fits := x[i], float64(grads[p.Name][i]), false
			var sides [2]float64
			for _, h := range []float32{3e-3, max(abs(was), 0.1) / 100} {
				for k, to := range []float32{was + h, was - h} {
					x[i] = to
					sides[k] = change() / float64(to-was)
				}
				x[i] = was
				slack := 2e-3*math.Abs(got) + 1e-4 + 3e-7*math.Sqrt(scale)/float64(h)
				edge := math.IsInf(got, 0) && math.IsNaN(sides[0]+sides[1]) // of what a function is defined for
				if fits = edge || got >= min(sides[0], sides[1])-slack && got <= max(sides[0], sides[1])+slack; fits {
					break
				}
			}
			if !fits {
				return fmt.Errorf("the gradient of %s[%d] is %g, and the differences are %g", p.Name, i, got, sides)
			}
		}
	}
	return nil
}

func abs(x float32) float32 { return max(x, -x) }

// trainable makes a file of a node test: its inputs become tensors, and those of float32 are
// trained. The input is a zero that is added to the first output. It is nil without float32 on both sides.
func trainable(f folder) (*File, []float32) {
	m, err := onnx.Parse(f["model.onnx"])
	in, errIn := f.tensors("input")
	out, errOut := f.tensors("output")
	if errors.Join(err, errIn, errOut) != nil || len(in) != len(m.Inputs) || len(out) == 0 || out[0].Type != onnx.Float32 || len(out[0].Data) == 0 {
		return nil, nil
	}
	var o Options
	setting, _ := roles(m)
	for i, t := range in {
		t.Name = m.Inputs[i].Name
		m.Tensors = append(m.Tensors, t)
		learnt := !setting[t.Name] || slices.Contains([]string{"Sub", "Div", "Sin", "Cos", "Pow"}, m.Nodes[0].Op)
		if t.Type == onnx.Float32 && len(t.Data) > 0 && learnt {
			o.Train = append(o.Train, t.Name)
		}
	}
	finite := func(x float32) bool { return abs(x) <= math.MaxFloat32 }
	want := numbers(out[0])
	if o.Train == nil || slices.ContainsFunc(want, func(x float32) bool { return !finite(x) }) {
		return nil, nil
	}
	m.Inputs = []onnx.Value{{Name: "zero", Type: onnx.Float32, Shape: []onnx.Dim{{Size: 1}, {Size: 1}}}}
	m.Tensors = append(m.Tensors, onnx.Tensor{Name: "one row", Type: onnx.Int64, Shape: []int{2}, Data: []byte("\x01\x00\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff")})
	m.Nodes = append(m.Nodes,
		onnx.Node{Op: "Reshape", In: []string{m.Outputs[0].Name, "one row"}, Out: []string{"the row"}},
		onnx.Node{Op: "Add", In: []string{"the row", "zero"}, Out: []string{"the sum"}})
	m.Outputs = []onnx.Value{{Name: "the sum", Type: onnx.Float32}}
	return must(o.of(m)), want
}

// TestOperators trains the models of one node that scripts/fixtures/onnxnodes.py wrote.
func TestOperators(t *testing.T) {
	trainNodes(t, folders(t, served+"nodes.tar.zst"), "testdata/operators.txt")
}

// TestONNXOperators trains those of ONNX's own node tests that the engine passes.
func TestONNXOperators(t *testing.T) {
	dir := os.Getenv("OUTSIDE_TESTDATA")
	if dir == "" {
		t.Skip("OUTSIDE_TESTDATA does not name a folder with ONNX's node tests: see docs/design/development.md")
	}
	all := folders(t, filepath.Join(dir, "onnx", "onnx-node-1.12.tar.zst"))
	answered := "\n" + string(must(os.ReadFile(served+"node-tests.txt")))
	maps.DeleteFunc(all, func(name string, _ folder) bool { return !strings.Contains(answered, "\nright "+name+"\n") })
	trainNodes(t, all, "testdata/onnx-operators.txt")
}

// trainNodes checks that each test's gradient is right or refused. The file golden says which of the
// two holds for each operator.
func trainNodes(t *testing.T, all map[string]folder, golden string) {
	verdicts := make(map[string]map[string]int)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		f, want := trainable(all[name])
		if f == nil {
			continue
		}
		verdict := "trains"
		m, err := fed(whole(f), 1)
		switch {
		case errors.As(err, new(*translate.GradientError)), err != nil && strings.Contains(err.Error(), "must be a constant, but depends on a trainable weight"),
			errors.As(err, new(*translate.UnknownError)):
			verdict = "refused"
		case err != nil && strings.Contains(err.Error(), "nothing to train"):
			verdict = "flat"
		case err != nil:
			t.Errorf("%s: %v", name, err)
		case !(approx.MaxRelDiff(outputs(m), want, 1) <= 1e-3):
			t.Errorf("%s: the outputs are off by %g", name, approx.MaxRelDiff(outputs(m), want, 1))
		default:
			if err := differences(m, min(12, 2+20000/len(want))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		operator := "several nodes"
		if nodes := slices.DeleteFunc(slices.Clone(f.model.Nodes), func(n onnx.Node) bool { return n.Op == "Constant" }); len(nodes) == 3 {
			operator = nodes[0].Op
		}
		if verdicts[operator] == nil {
			verdicts[operator] = make(map[string]int)
		}
		verdicts[operator][verdict]++
	}
	var list strings.Builder
	for _, operator := range slices.Sorted(maps.Keys(verdicts)) {
		fmt.Fprint(&list, operator)
		for _, verdict := range slices.Sorted(maps.Keys(verdicts[operator])) {
			fmt.Fprintf(&list, " %s %d", verdict, verdicts[operator][verdict])
		}
		fmt.Fprintln(&list)
	}
	if *update {
		if err := os.WriteFile(golden, []byte(list.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if list.String() != string(must(os.ReadFile(golden))) {
		t.Errorf("this is not %s, which -update writes again:\n%s", golden, &list)
	}
}

// opened is one of serving's models with the sizes of its first case, and the numbers of that case.
func opened(f folder) (file *File, rows int, input []float32, err error) {
	m, in := must(onnx.Parse(f["model.onnx"])), must(f.tensors("input"))
	o := Options{Sizes: make(map[string]int)}
	for i, v := range m.Inputs {
		for k, d := range v.Shape {
			if k > 0 && d.Name != "" {
				o.Sizes[d.Name] = in[i].Shape[k]
			}
		}
	}
	if file, err = o.of(m); err != nil {
		return nil, 0, nil, err
	}
	rows = in[0].Shape[0]
	for row := range rows {
		for _, t := range in {
			size := nn.Shape(t.Shape[1:]).Size()
			memory := make([]float32, rows*size*translate.Width(t.Type))
			_ = translate.Read(memory, t.Type, t.Data)
			for i := row * size; i < (row+1)*size; i++ {
				if t.Type == onnx.Int64 {
					memory[i] = float32(translate.Numbers64(slices.Clone(memory[2*i : 2*i+2]))[0])
				}
				input = append(input, memory[i])
			}
		}
	}
	return file, rows, input, nil
}

// What both of torch's exporters write is trained, with ONNX Runtime's outputs at the start.
func TestExportsAreTrained(t *testing.T) {
	for _, archive := range []string{"exports.tar.zst", "exports-new.tar.zst"} {
		for name, test := range folders(t, served+archive) {
			t.Run(name, func(t *testing.T) {
				f, rows, input, err := opened(test)
				if err != nil {
					t.Fatal(err)
				}
				m, err := fed(whole(f), rows, input)
				if err != nil {
					t.Fatal(err)
				}
				if d := approx.MaxRelDiff(outputs(m), numbers(must(test.tensors("output"))[0]), 1); !(d <= 1e-5) {
					t.Errorf("the outputs are off by %g", d)
				}
				if err := errors.Join(differences(m, 2), m.Compile(1)); err != nil {
					t.Error(err)
				}
				for _, w := range f.model.Tensors {
					if w.Type == onnx.Float32 && len(w.Data) > 4 && !f.trained[w.Name] {
						t.Errorf("%s is taken for a constant", w.Name)
					}
				}
			})
		}
	}
}

// Of scikit-learn's, XGBoost's and LightGBM's models most keep their numbers in attributes of
// nodes without a gradient. They are refused in one line.
func TestLearnedModelsAreTrainedOrRefused(t *testing.T) {
	var trained []string
	for name, test := range folders(t, served+"learned.tar.zst") {
		var m *model.Model
		f, rows, input, err := opened(test)
		if err == nil {
			m, err = fed(whole(f), rows, input)
		}
		if err != nil {
			t.Logf("%s: %v", name, err)
			if strings.Contains(err.Error(), "\n") {
				t.Errorf("%s is refused in several lines", name)
			}
			continue
		}
		trained = append(trained, name)
		if err := differences(m, 4); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	slices.Sort(trained)
	if !slices.Equal(trained, []string{"bayes", "means", "perceptron"}) {
		t.Errorf("%q are trained", trained)
	}
}

//go:build !race

package graph

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// The conformance test runs on one goroutine, so it is left out under the race detector, which would only slow it down.

var keep = flag.String("keep", "", "a `folder` for the exported files with their inputs and outputs, for scripts/interop/onnxtrained.py")

const (
	severalRows  = 3
	exportedRows = 5 // another number than those that a model is exported from
)

// trial is a call with operands and the reference's results.
type trial struct {
	call
	rows     int
	operands []array
	result   array
	given    []float64   // the gradient of the result
	grads    [][]float64 // of the operands, by central differences
}

func (c call) trials() []*trial {
	all := []*trial{c.trial(severalRows)}
	if !c.fixed && slices.ContainsFunc(c.shapes, hasRows) {
		all = append(all, c.trial(1))
	}
	return all
}

func hasRows(shape dims) bool { return len(shape) > 0 && shape[0] == R }

func (c call) trial(rows int) *trial {
	t := &trial{call: c, rows: rows}
	draw := c.draw
	if draw == nil {
		draw = func(u float64) float64 { return 4*u - 2 }
	}
	for i, shape := range c.shapes {
		if hasRows(shape) {
			shape = append(dims{rows}, shape[1:]...)
		}
		r := rand.New(rand.NewPCG(uint64(i), uint64(len(shape))))
		t.operands = append(t.operands, tabulate(shape, func([]int) float64 { return float64(float32(draw(r.Float64()))) }))
	}
	if c.want != nil {
		t.result = c.want(t.operands)
	}
	return t
}

// differentiate fills in given and grads.
func (t *trial) differentiate() {
	r := rand.New(rand.NewPCG(5, 6))
	t.given = t.result.each(func(float64) float64 { return float64(0.5 + r.Float32()) }).data
	const h = 1e-6
	for _, x := range t.operands {
		grad := make([]float64, len(x.data))
		t.grads = append(t.grads, grad)
		if t.flat {
			continue
		}
		for i, at := range x.data {
			x.data[i] = at + h
			up := slices.Clone(t.want(t.operands).data)
			x.data[i] = at - h
			for j, down := range t.want(t.operands).data {
				grad[i] += t.given[j] * (up[j] - down) / (2 * h)
			}
			x.data[i] = at
		}
	}
}

// String lists the shapes of the operands and the other arguments.
func (t *trial) String() string {
	var parts []string
	for _, x := range t.operands {
		parts = append(parts, strings.ReplaceAll(fmt.Sprint(tensor.Shape(x.shape)), " ", ""))
	}
	return strings.TrimSpace(strings.Join(parts, " ") + " " + t.args)
}

func narrow(x []float64) []float32 {
	out := make([]float32, len(x))
	for i, v := range x {
		out[i] = float32(v)
	}
	return out
}

// leafOf returns a node that holds x.
func leafOf(g *G.ExprGraph, name string, x array) *G.Node {
	if len(x.shape) == 0 {
		return G.NewScalar(g, tensor.Float32, G.WithName(name), G.WithValue(float32(x.data[0])))
	}
	return constant(g, name, narrow(x.data), x.shape...)
}

func differs(what string, got []float32, want []float64) error {
	if len(got) != len(want) {
		return fmt.Errorf("%s has %d elements, want %d", what, len(got), len(want))
	}
	for i, w := range want {
		if !approx.Close(float64(got[i]), w, 1e-4) {
			return fmt.Errorf("%s[%d] = %v, want %v", what, i, got[i], w)
		}
	}
	return nil
}

// model returns a network whose parameters are the operands, so that it shows each element's gradient.
// Every row of its outputs is the whole result, times the input. So that each operand has a gradient, the
// losses also add up the operands. With a fallback, operands and result pass through an operator of the user's.
func (t *trial) model(withFallback bool) (*Model, error) {
	through := func(n *G.Node) *G.Node {
		if withFallback {
			return G.Must(G.ApplyOp(custom{"around"}, n))
		}
		return n
	}
	if t.evaluated != nil {
		return t.batchModel(through)
	}
	row := func(n *G.Node) *G.Node { return G.Must(Apply(op.Reshape{To: op.DimsOf(1, -1)}, n)) }
	return New(func(g *G.ExprGraph, rows int) (Net, error) {
		net := Net{Inputs: G.Nodes{Input(g, "scale", rows, 1)}}
		var operands, terms G.Nodes
		for i, x := range t.operands {
			p := leafOf(g, fmt.Sprint("x", i), x)
			net.Params, operands, terms = append(net.Params, p), append(operands, through(p)), append(terms, row(p))
		}
		result, err := t.build(operands)
		if err != nil {
			return net, err
		}
		result = row(through(result))
		weighted := result
		if len(t.given) == result.Shape()[1] {
			weighted = G.Must(Apply(op.Mul{}, result, constant(g, "given", narrow(t.given), 1, len(t.given))))
		}
		all := G.Must(Apply(op.Concat{Axis: 1}, append(terms, weighted)...))
		net.Outputs = G.Must(Apply(op.Linear{}, net.Inputs[0], result))
		net.Losses = G.Must(Apply(op.Sum{Axes: op.DimsOf(1)}, G.Must(Apply(op.Linear{}, net.Inputs[0], all))))
		return net, nil
	})
}

// batchModel is model for a call whose first operand must have the rows of the batch. One input picks a row of
// the first parameter for each of them, and the other holds the gradient of the result.
func (t *trial) batchModel(through func(*G.Node) *G.Node) (*Model, error) {
	return New(func(g *G.ExprGraph, rows int) (Net, error) {
		width := len(t.given) / t.rows
		net := Net{Inputs: G.Nodes{Input(g, "pick", rows, t.rows), Input(g, "given", rows, width)}}
		net.Params = G.Nodes{leafOf(g, "x0", t.operands[0].as(t.rows, width))}
		for i, x := range t.operands[1:] {
			net.Params = append(net.Params, leafOf(g, fmt.Sprint("x", 1+i), x))
		}
		x := G.Must(G.Reshape(G.Must(G.Mul(net.Inputs[0], net.Params[0])), append(dims{rows}, t.shapes[0][1:]...)))
		result, err := t.build(append(G.Nodes{through(x)}, net.Params[1:]...))
		if err != nil {
			return net, err
		}
		net.Outputs = G.Must(G.Reshape(through(result), dims{rows, width}))
		net.Losses = G.Must(G.Sum(G.Must(G.HadamardProd(net.Outputs, net.Inputs[1])), 1))
		return net, nil
	})
}

// checkBatch is check for batchModel. It sees the values of training only through the loss.
func (t *trial) checkBatch(m *Model, on program.Device) error {
	if err := errors.Join(m.ComputeOn(on), m.Compile(t.rows)); err != nil {
		return err
	}
	identity := tabulate(dims{t.rows, t.rows}, func(i []int) float64 { return indicator(i[0] == i[1]) })
	copy(kernels.As[float32](m.Inputs()[0].Data), narrow(identity.data))
	copy(kernels.As[float32](m.Inputs()[1].Data), narrow(t.given))
	out, err := m.Forward()
	if err != nil {
		return err
	}
	wrong := []error{differs("evaluated", kernels.As[float32](out.Data), t.evaluated(t.operands).data)}
	m.Draw(1, 0, []int{7, 8, 9}[:t.rows])
	loss, err := m.Backward(func(i int, grad []float32) {
		wrong = append(wrong, differs(fmt.Sprintf("gradient of operand %d", i), grad, t.grads[i]))
	})
	want := zip(t.result, array{t.result.shape, t.given}, times).reduce(total)
	return errors.Join(append(wrong, err, differs("loss", []float32{float32(loss)}, want.data))...)
}

// check compares the values and gradients of t.model on a device with the reference.
func (t *trial) check(m *Model, on program.Device) error {
	if t.evaluated != nil {
		return t.checkBatch(m, on)
	}
	if err := errors.Join(m.ComputeOn(on), m.Compile(1)); err != nil {
		return err
	}
	kernels.As[float32](m.Inputs()[0].Data)[0] = 1
	for range 2 { // the second run must be like the first
		out, err := m.Forward()
		if err != nil {
			return err
		}
		wrong := []error{differs("result", kernels.As[float32](out.Data), t.result.data)}
		_, err = m.Backward(func(i int, grad []float32) {
			want := array{dims{len(grad)}, t.grads[i]}.each(func(g float64) float64 { return g + 1 })
			wrong = append(wrong, differs(fmt.Sprintf("1 + gradient of operand %d", i), grad, want.data))
		})
		if err := errors.Join(append(wrong, err)...); err != nil {
			return err
		}
	}
	return nil
}

// likeGPU computes on the CPU, and notes what a GPU would say of the programs. TestConformanceOnGPU checks that it does.
type likeGPU struct {
	program.CPU
	lacks     bool // an operator has no GPU kernel
	fallsBack bool // an operator runs on gorgonia's code
}

func (d *likeGPU) Load(p *program.Program) (program.Step, error) {
	for _, c := range p.Code {
		_, own := c.Op.(fallback)
		d.fallsBack = d.fallsBack || own
		d.lacks = d.lacks || c.Op != nil && !op.Launches(c.Op)
	}
	return d.CPU.Load(p)
}

// run checks the trial on the CPU.
func (t *trial) run(withFallback bool) (*likeGPU, error) {
	device := new(likeGPU)
	m, err := t.model(withFallback)
	if err != nil {
		return device, err
	}
	return device, t.check(m, device)
}

// byRow reports whether each row of the result is computed from the same row of the operands alone.
func (c call) byRow() bool {
	if c.fixed || !slices.ContainsFunc(c.shapes, hasRows) {
		return false
	}
	first, all := c.trial(1).result, c.trial(exportedRows).result // the operands of both begin alike
	n := len(first.data)
	return len(all.shape) > 0 && all.shape[0] == exportedRows &&
		len(all.data) == exportedRows*n && slices.Equal(all.data[:n], first.data)
}

// served returns a network whose inputs are the operands that have rows, and whose outputs are the result.
func (t *trial) served() (*Model, error) {
	return New(func(g *G.ExprGraph, rows int) (Net, error) {
		var net Net
		var operands G.Nodes
		for i, x := range t.operands {
			name := fmt.Sprint("x", i)
			if hasRows(t.shapes[i]) {
				net.Inputs = append(net.Inputs, node(g, tensor.Float32, name, nil, append(dims{rows}, x.shape[1:]...)...))
				operands = append(operands, net.Inputs[len(net.Inputs)-1])
			} else {
				operands = append(operands, leafOf(g, name, x))
			}
		}
		result, err := t.build(operands)
		if err != nil {
			return net, err
		}
		net.Outputs = G.Must(Apply(op.Reshape{To: op.DimsOf(rows, -1)}, result))
		net.Params = G.Nodes{Param(g, "w", Fill(1), net.Outputs.Shape()[1], 1)}
		net.Losses = G.Must(Apply(op.Sum{Axes: op.DimsOf(1)}, G.Must(Apply(op.Linear{}, net.Outputs, net.Params[0]))))
		return net, nil
	})
}

// errNotExported marks a refusal of the exporter, as opposed to an exported model that is wrong.
var errNotExported = errors.New("not exported")

// checkExport exports the call and compares the answer of gorun's ONNX engine with the reference.
// A call that mixes rows is applied to weights.
func (c call) checkExport(name string) error {
	if c.evaluated != nil {
		c.want = c.evaluated
	}
	t := c.trial(severalRows)
	inputs := []array{{dims{exportedRows, 1}, slices.Repeat([]float64{1}, exportedRows)}}
	want := slices.Repeat(t.result.data, exportedRows)
	build := func() (*Model, error) { return t.model(false) }
	if c.byRow() {
		t = c.trial(exportedRows)
		inputs, want, build = nil, t.result.data, t.served
		for i, x := range t.operands {
			if hasRows(c.shapes[i]) {
				inputs = append(inputs, x)
			}
		}
	}
	m, err := build()
	if err != nil {
		return err
	}
	weights := make(map[string][]float32)
	for _, p := range slices.Concat(m.Params(), m.Buffers()) {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	file, err := export.Network(m, name, func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		return fmt.Errorf("%w: %w", errNotExported, err)
	}
	e, err := engine.Load(file)
	if err != nil {
		return err
	}
	var in []serving.Tensor
	answer := onnx.Tensor{Name: "want", Type: onnx.Float32, Shape: dims{len(want)}, Data: kernels.Of(narrow(want)).Bytes}
	kept := &onnx.Model{Tensors: []onnx.Tensor{answer}, Outputs: []onnx.Value{{Name: answer.Name, Type: onnx.Float32}}}
	for i, spec := range e.Inputs() {
		data := kernels.Of(narrow(inputs[i].data)).Bytes
		in = append(in, serving.Tensor{Name: spec.Name, Type: serving.FP32, Shape: inputs[i].shape, Data: data})
		kept.Tensors = append(kept.Tensors, onnx.Tensor{Name: spec.Name, Type: onnx.Float32, Shape: inputs[i].shape, Data: data})
	}
	if *keep != "" {
		if err := errors.Join(writeONNX(name+".onnx", file), writeONNX(name+".case", kept)); err != nil {
			return err
		}
	}
	out, err := e.Run(in)
	if err != nil {
		return err
	}
	return differs("output", kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data}), want)
}

func writeONNX(name string, m *onnx.Model) error {
	data, err := m.Marshal()
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(*keep, name), data, 0o644)
}

// keepExports writes the files for -keep, and skips the other checks.
func keepExports(t *testing.T, all []function) {
	for _, f := range all {
		for i, c := range f.calls {
			if c.refused != "" {
				continue
			}
			err := c.checkExport(fmt.Sprintf("gorgonia-%s-%d", f.name, i))
			if err != nil && !errors.Is(err, errNotExported) {
				t.Errorf("%s, call %d: %v", f.name, i, err)
			}
		}
	}
}

// measured counts the calls of a function that work in each way.
type measured struct{ calls, refused, compiled, gpu, exported int }

func measure(t *testing.T, f function) (got measured) {
	for _, c := range f.calls {
		got.calls++
		trials := c.trials()
		if c.refused != "" {
			got.refused++
			for _, withFallback := range []bool{false, true} {
				_, err := trials[0].model(withFallback)
				if err == nil || !strings.Contains(err.Error(), c.refused) {
					t.Errorf("%v: New = %v, want an error with %q", trials[0], err, c.refused)
				}
			}
			continue
		}
		compiled, gpu := true, true
		for _, trial := range trials {
			trial.differentiate()
			device, err := trial.run(false)
			if err != nil {
				t.Errorf("%v: %v", trial, err)
			}
			compiled, gpu = compiled && !device.fallsBack, gpu && !device.lacks
		}
		if device, err := trials[0].run(true); err != nil || !device.fallsBack {
			t.Errorf("%v, with a fallback (%t): %v", trials[0], device.fallsBack, err)
		}
		err := c.checkExport(f.name)
		if err != nil && (compiled || !errors.Is(err, errNotExported)) {
			t.Errorf("%v, exported: %v", trials[0], err)
		}
		got.compiled += int(indicator(compiled))
		got.gpu += int(indicator(gpu))
		got.exported += int(indicator(err == nil))
	}
	return got
}

// TestConformance compares every function of gorgonia with the reference, and docs/reference/operators.md with the outcome.
func TestConformance(t *testing.T) {
	testsize.Long(t)
	all := functions()
	if *keep != "" {
		keepExports(t, all)
		return
	}
	results := make(map[string]measured)
	for _, f := range all {
		t.Run(f.name, func(t *testing.T) { results[f.name] = measure(t, f) })
	}
	if t.Failed() || len(results) < len(all) {
		return
	}
	const path, heading = "../../docs/reference/operators.md", "| Function |"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text, _, _ := strings.Cut(string(page), heading)
	want := text + heading + " Compiled | Fallback | GPU | Exportable | Note | On gorgonia's tape machine |\n" +
		"|---|---|---|---|---|---|---|\n"
	faults := tapeFaults(t)
	slices.SortFunc(all, func(a, b function) int { return strings.Compare(a.name, b.name) })
	for _, f := range all {
		m := results[f.name]
		cell := func(n int) string {
			switch {
			case m.refused == m.calls:
				return "refused"
			case n == m.calls-m.refused:
				return "yes"
			case n == 0:
				return "no"
			}
			return "partly"
		}
		cells := []string{
			"`" + f.name + "`", cell(m.compiled), cell(m.calls - m.refused), cell(m.gpu), cell(m.exported),
			f.note, faults[f.name],
		}
		want += "| " + strings.Join(cells, " | ") + " |\n"
	}
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for line := range strings.Lines(want) {
		if !strings.Contains(string(page), line) {
			t.Errorf("%s lacks %s", path, line)
		}
	}
	if string(page) != want {
		t.Errorf("%s is stale: run go test ./worker/graph -run TestConformance -update", path)
	}
}

// TestEveryFunctionIsListed reads gorgonia's source for exported functions whose results mention nodes.
func TestEveryFunctionIsListed(t *testing.T) {
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", "gorgonia.org/gorgonia").Output()
	if err != nil {
		t.Fatal(err)
	}
	listed := make(map[string]bool)
	for _, f := range functions() {
		listed[f.name] = true
	}
	for _, names := range excluded {
		for _, name := range names {
			listed[name] = true
		}
	}
	paths, _ := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	exists := make(map[string]bool)
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Recv != nil || !f.Name.IsExported() || f.Type.Results == nil {
				continue
			}
			for n := range ast.Preorder(f.Type.Results) {
				if id, ok := n.(*ast.Ident); ok && slices.Contains([]string{"Node", "Nodes", "Result"}, id.Name) {
					exists[f.Name.Name] = true
				}
			}
		}
	}
	for name := range exists {
		if !listed[name] {
			t.Errorf("G.%s is neither in the table nor excluded", name)
		}
	}
	for name := range listed {
		if !exists[name] {
			t.Errorf("G.%s is listed, but gorgonia has no such function", name)
		}
	}
}

// detached is a copy without a gradient.
type detached struct{ op.Copy }

func (detached) Backward([]op.Shape) op.Backward { return op.Backward{Of: []int{op.None}} }

// A result of G.Grad has the right value, also where gorgonia computes it by an operator of its own.
func TestGradientsAsValues(t *testing.T) {
	for _, f := range functions() {
		special := []string{
			"SoftMax", "LogSoftMax", "Sparsemax", "GroupNorm", "Slice", "ByIndices", "Conv2d", "MaxPool2D",
			"AveragePool2D", "Upsample2D",
		}
		if !slices.Contains(special, f.name) {
			continue
		}
		c := f.calls[slices.IndexFunc(f.calls, func(c call) bool { return hasRows(c.shapes[0]) })]
		forward := c.trial(severalRows)
		forward.differentiate()
		gradient := call{shapes: c.shapes, flat: true}
		gradient.want = func(x []array) array { return array{x[0].shape, forward.grads[0]} }
		gradient.build = func(x G.Nodes) (*G.Node, error) {
			y := G.Must(c.build(x))
			grads, err := G.Backpropagate(G.Nodes{y}, G.Nodes{leafOf(y.Graph(), "seed", array{y.Shape(), forward.given})}, x[:1])
			if err != nil {
				return nil, err
			}
			return Apply(detached{}, grads[0])
		}
		trial := gradient.trial(severalRows)
		trial.differentiate()
		if _, err := trial.run(false); err != nil {
			t.Errorf("%s of %v: %v", f.name, trial, err)
		}
	}
}

// G.YOLOv3 decodes a cell's box from logits: its center, size, and two probabilities.
func TestYOLOInOutputs(t *testing.T) {
	const stride, anchorWidth, anchorHeight = 4, 2, 3
	c := of1(dims{1, 6, 2, 2}, "", func(x *G.Node) (*G.Node, error) {
		return Apply(detached{}, G.Must(G.YOLOv3(x, []float32{anchorWidth, anchorHeight}, []int{0}, 2*stride, 1, 0.5)))
	}, func(x array) array {
		return tabulate(dims{2, 2, 6}, func(i []int) float64 {
			v := x.at(0, i[2], i[0], i[1])
			return []float64{
				(logistic(v) + float64(i[1])) * stride, (logistic(v) + float64(i[0])) * stride,
				math.Exp(v) * anchorWidth, math.Exp(v) * anchorHeight, logistic(v), logistic(v),
			}[i[2]]
		})
	})
	trial := c.withoutGradient().trial(1)
	trial.differentiate()
	if device, err := trial.run(false); err != nil || !device.fallsBack {
		t.Errorf("falls back: %t, %v", device.fallsBack, err)
	}
}

package export_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// r stands for the number of rows in a shape.
const r = -1

// operand describes an input of an operator.
type operand struct {
	shape    op.Shape
	constant bool
	draw     func(*rand.Rand) float32
}

func normal(shape ...int) operand {
	return operand{shape: shape, draw: func(r *rand.Rand) float32 { return float32(r.NormFloat64()) }}
}

func positive(shape ...int) operand {
	return operand{shape: shape, draw: func(r *rand.Rand) float32 { return 0.5 + r.Float32() }}
}

// whole draws integers in [from, to).
func whole(from, to int, shape ...int) operand {
	return operand{shape: shape, draw: func(r *rand.Rand) float32 { return float32(from + r.IntN(to-from)) }}
}

func constant(o operand) operand {
	o.constant = true
	return o
}

// single is a network of one operator.
type single struct {
	op       op.Op
	operands []operand
}

func one(o op.Op, operands ...operand) single { return single{o, operands} }

// views returns the operands for that many rows. The values of a constant don't depend on the rows.
func (s single) views(rows int) (list []op.View) {
	for i, o := range s.operands {
		v, random := op.View{Shape: append(op.Shape{}, o.shape...)}, rand.New(rand.NewPCG(1, uint64(i)))
		if len(v.Shape) > 0 && v.Shape[0] == r {
			v.Shape[0] = rows
		}
		for range v.Shape.Size() {
			v.Data = append(v.Data, o.draw(random))
		}
		list = append(list, v)
	}
	return list
}

func (s single) Build(to nn.Backend, rows int) (built nn.Built, err error) {
	var operands []nn.Value
	var shapes []op.Shape
	for i, v := range s.views(rows) {
		kind, value := nn.Input, nn.Value{Shape: v.Shape}
		if s.operands[i].constant {
			kind = nn.Constant
		}
		if value.Of, err = to.Tensor(kind, strconv.Itoa(i), v.Shape, func(to []float32) { copy(to, v.Data) }); err != nil {
			return built, err
		}
		if kind == nn.Input {
			built.Inputs = append(built.Inputs, nn.Port{Value: value})
		}
		operands, shapes = append(operands, value), append(shapes, v.Shape)
	}
	var out nn.Port
	if out.Shape, err = s.op.Shape(shapes); err != nil {
		return built, err
	}
	out.Of, err = to.Op(s.op, out.Shape, operands)
	built.Outputs = []nn.Port{out}
	return built, err
}

// operatorCases has every operator that a forward pass can contain.
func operatorCases(t *testing.T) []single {
	x, image, channels := normal(r, 4, 6), normal(r, 2, 7, 6), constant(positive(2))
	patches := op.Im2Col{Kernel: [2]int{3, 2}, Pad: [2]int{1, 0}, Stride: [2]int{2, 3}, Dilation: [2]int{1, 2}}
	two := [2]int{2, 2}
	tiny := operand{shape: op.Shape{r, 5}, draw: func(r *rand.Rand) float32 { return 1e-9 * r.Float32() }}
	cases := []single{
		one(op.Add{}, x, constant(normal(6))),
		one(op.AllSum{}, x),
		one(op.Attention{Heads: 1, Causal: true}, x),
		one(op.AvgPool2D{Kernel: two, Padding: [2]int{1, 0}}, image),
		one(op.BatchMoments{}, image, positive(r), channels),
		one(op.BatchNorm{}, image, constant(whole(1, 2, r)), constant(normal(3, 2)), channels, channels, channels, channels),
		one(op.Broadcast{To: op.DimsOf(3, 4, 5)}, normal(3, 1, 5)),
		one(op.Col2Im{Of: patches, Channels: 2, Size: [2]int{8, 7}}, normal(r, 4, 2, 12)),
		one(op.Concat{Axis: 1}, x, normal(r, 2, 6)),
		one(op.Conv2D{Stride: two}, image, constant(normal(3, 2, 3, 3))),
		one(op.ConvTranspose2D{Stride: two, Padding: [2]int{1, 0}, Height: 14, Width: 13}, image, constant(normal(2, 3, 3, 3))),
		one(op.Copy{}, x),
		one(op.CrossEntropy{}, x, positive(r, 4, 6)),
		one(op.CrossEntropyIndex{}, x, whole(-2, 6, r, 4)),
		one(op.CrossEntropyIndex{}, normal(r, 3), whole(-2, 3, r)),
		one(op.Dropout{P: 0.5, Layer: "d"}, x),
		one(op.Embedding{}, constant(normal(5, 3)), whole(0, 5, r, 2)),
		one(op.GELU{}, x),
		one(op.Gather{Axis: 2}, x, constant(whole(0, 6, 2, 4))),
		one(op.Gather{}, constant(normal(5, 3)), whole(0, 5, r)),
		one(op.GlobalAvgPool2D{}, image),
		one(patches, image),
		one(op.Insert{At: op.Slice{Axis: 1, Start: 1, End: 5, Step: 1}, Size: 7}, x),
		one(op.Insert{At: op.Slice{Axis: 1, Start: 1, End: 8, Step: 2}, Size: 9}, x),
		one(op.LayerNorm{}, x, constant(normal(6)), constant(normal(6))),
		one(op.Linear{}, x, constant(normal(6, 2))),
		one(op.Max{Axes: op.DimsOf(1, 2)}, image),
		one(op.Max{Keep: true}, x),
		one(op.MaxPool2D{Kernel: two}, image),
		one(op.Mul{}, x, x),
		one(op.Pairwise{F: "-"}, constant(normal(1, 1, 1)), normal(r, 2)),
		one(op.Pointwise{F: "log1p"}, tiny),
		one(op.Pointwise{F: "expm1"}, tiny),
		one(op.Product{TransA: true}, x, normal(r, 4, 2)),
		one(op.Product{TransB: true}, normal(r, 3), constant(normal(2, 3))),
		one(op.Product{TransA: true, TransB: true}, x, normal(r, 2, 4)),
		one(op.RMSNorm{}, x, constant(normal(6))),
		one(op.ReLU{}, x),
		one(op.ReLUGradient{}, x, x),
		one(op.Reshape{To: op.DimsOf(-1, 3)}, x),
		one(op.Rotary{Heads: 1, Size: 4}, x, whole(0, 9, r, 4)),
		one(op.Scale{By: 3}, x),
		one(op.Scatter{Axis: 1, Size: 3}, x, constant(whole(0, 3, 4))),
		one(op.SiLU{}, x),
		one(op.Sigmoid{}, x),
		one(op.Slice{Axis: 2, Start: 1, End: 6, Step: 2}, x),
		one(op.Softmax{}, x),
		one(op.SoftmaxAlong{Axis: 1}, x),
		one(op.SoftmaxAlong{Axis: 1, Log: true}, x),
		one(op.SquaredError{}, x, x),
		one(op.Sum{Axes: op.DimsOf(1, 3), Keep: true}, image),
		one(op.Sum{}, x),
		one(op.SumBefore{}, x),
		one(op.SumChannels{}, image),
		one(op.SumRows{}, x),
		one(op.Tanh{}, x),
		one(op.Transpose{Axes: op.DimsOf(2, 0, 1)}, x),
	}
	_, keys := declaredInOp(t)
	if len(keys["functions"]) == 0 || len(keys["combinations"]) == 0 {
		t.Fatal("package op has no tables named functions and combinations")
	}
	for _, f := range keys["functions"] {
		if strings.Contains("ln log2 log1p sqrt invSqrt", f) {
			cases = append(cases, one(op.Pointwise{F: f}, positive(r, 9)))
		} else {
			cases = append(cases, one(op.Pointwise{F: f}, x))
		}
	}
	for _, f := range keys["combinations"] {
		cases = append(cases, one(op.Pairwise{F: f}, whole(-2, 3, r, 9), whole(1, 4, r, 9)))
	}
	return cases
}

// declaredInOp returns the exported operators of package op, and the keys of its tables by their names.
func declaredInOp(t *testing.T) (operators []string, keys map[string][]string) {
	files, err := filepath.Glob("../../worker/op/*.go")
	if err != nil {
		t.Fatal(err)
	}
	keys = make(map[string][]string)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		table := ""
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil && n.Name.Name == "Backward" {
					if of, ok := n.Recv.List[0].Type.(*ast.Ident); ok && of.IsExported() {
						operators = append(operators, of.Name)
					}
				}
				return false
			case *ast.ValueSpec:
				table = n.Names[0].Name
			case *ast.KeyValueExpr:
				if key, ok := n.Key.(*ast.BasicLit); ok {
					keys[table] = append(keys[table], strings.Trim(key.Value, `"`))
				}
			}
			return true
		})
	}
	return operators, keys
}

func TestEveryOperatorHasACase(t *testing.T) {
	// These occur only in a tensor-parallel shard, and what is exported is the whole network.
	covered := map[string]bool{
		"Enter": true, "Leave": true, "Keep": true, "Spread": true, "EmbeddingPart": true, "CrossEntropyPart": true,
	}
	for _, c := range operatorCases(t) {
		covered[reflect.TypeOf(c.op).Name()] = true
	}
	operators, _ := declaredInOp(t)
	for _, name := range operators {
		if !covered[name] {
			t.Errorf("op.%s has no case: give it an ONNX form in writeOp, and add it to operatorCases", name)
		}
	}
}

func TestOperatorsAnswerAsInTraining(t *testing.T) {
	for i, c := range operatorCases(t) {
		t.Run(strconv.Itoa(i)+"-"+reflect.TypeOf(c.op).Name(), func(t *testing.T) {
			t.Log(op.Name(c.op))
			m, err := export.Network(c, "net", nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, rows := range []int{1, 5} {
				var inputs []op.View
				all := c.views(rows)
				for k, v := range all {
					if !c.operands[k].constant {
						inputs = append(inputs, v)
					}
				}
				want, err := op.Run(c.op, all...)
				if err != nil {
					t.Fatal(err)
				}
				if m.Inputs[0].Shape[0].Name == "" && c.operands[0].shape[0] == r {
					t.Errorf("the model takes %v, want any number of rows", m.Inputs[0].Shape)
				}
				answers(t, m, inputs, want)
			}
		})
	}
}

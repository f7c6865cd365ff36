package imported

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/onnx/onnxpb"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/translate"
	"google.golang.org/protobuf/proto"
)

func node(operator, out string, in ...string) onnx.Node {
	return onnx.Node{Op: operator, Name: out, In: in, Out: []string{out}}
}

// written is a model that makes y of x, rows × 2, by nodes that may use the matrices v and w.
func written(nodes ...onnx.Node) *onnx.Model {
	return &onnx.Model{
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: []onnx.Dim{{Name: "rows"}, {Size: 2}}}},
		Tensors: []onnx.Tensor{tensor("v", []int{2, 2}, 1, 2, 3, 4), tensor("w", []int{2, 2}, .5, -1, 2, .25), tensor("scale", nil, .1)},
		Nodes:   nodes,
	}
}

func names(m *model.Model) (list []string) {
	for _, p := range m.Params() {
		list = append(list, p.Name)
	}
	return list
}

// A second path gives the weights a gradient, so that nobody would notice that a part of it is missing.
func TestNodesWithoutAGradientAreRefusedByName(t *testing.T) {
	mod := node("Mod", "odd", "h", "scale")
	mod.Attributes = []onnx.Attribute{{Name: "fmod", Value: int64(1)}}
	for want, between := range map[string][]onnx.Node{
		"node odd (Mod) has no gradient":                            {mod},
		"node q (QuantizeLinear): a quantized node has no gradient": {node("QuantizeLinear", "q", "h", "scale"), node("DequantizeLinear", "odd", "q", "scale")},
	} {
		nodes := slices.Concat([]onnx.Node{node("MatMul", "h", "x", "v")}, between, []onnx.Node{node("Add", "sum", "odd", "h"), node("MatMul", "y", "sum", "w")})
		_, err := model.Of(whole(must(Options{}.of(written(nodes...)))))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v: want one line with %q", err, want)
		}
		kept := must(Options{Keep: []string{"v"}}.of(written(nodes...)))
		if m, err := model.Of(whole(kept)); err != nil || !slices.Equal(names(m), []string{"w"}) {
			t.Errorf("where v is kept: %v", err)
		}
		// A layer of the user's before the file needs the gradient too.
		net := whole(kept)
		net.Layer = nn.Sequential{nn.Linear{Out: 2}, net.Layer}
		if _, err := model.Of(net); !errors.As(err, new(*translate.GradientError)) {
			t.Errorf("after a layer, %s: %v", want, err)
		}
	}
}

func TestBadFilesAndOptionsGetOneLine(t *testing.T) {
	product := node("MatMul", "h", "x", "v")
	over := node("Softmax", "y", "h")
	over.Attributes = []onnx.Attribute{{Name: "axis", Value: int64(0)}}
	reversed := written(product, node("Slice", "y", "h", "last", "far", "rows", "last"))
	for name, k := range map[string]int64{"last": -1, "far": math.MinInt32, "rows": 0} {
		reversed.Tensors = append(reversed.Tensors, onnx.Tensor{Name: name, Type: onnx.Int64, Shape: []int{1}, Data: binary.LittleEndian.AppendUint64(nil, uint64(k))})
	}
	open := written(product, node("Relu", "y", "h"))
	open.Inputs[0].Shape = []onnx.Dim{{Name: "rows"}, {Name: "length"}, {Name: "?"}}
	for want, c := range map[string]struct {
		m     *onnx.Model
		o     Options
		until string
	}{
		"the rows of a batch are not independent":                  {written(product, over), Options{}, "y"},
		"not independent in the computation of y":                  {reversed, Options{}, "y"},
		"node y (Unheard): the operator Unheard":                   {written(product, node("Unheard", "y", "h")), Options{}, "y"},
		`produces "pooled": its last values are "h" (MatMul), "y"`: {written(product, over), Options{}, "pooled"},
		`"u" matches no float32 tensor`:                            {written(product, over), Options{Keep: []string{"u"}}, "h"},
		`the dynamic dimension "length": give it a size`:           {open, Options{}, "y"},
		`the dynamic dimension "x.2"`:                              {open, Options{Sizes: map[string]int{"length": 3}}, "y"},
		`no input has the dynamic dimension "width"`:               {open, Options{Sizes: map[string]int{"length": 3, "x.2": 2, "width": 1}}, "y"},
		"a row is limited to":                                      {open, Options{Sizes: map[string]int{"length": 1 << 30, "x.2": 2}}, "y"},
	} {
		f, err := c.o.of(c.m)
		if err == nil {
			_, err = model.Of(nn.Net{Input: f.Input(), Layer: f.Until(c.until), Loss: nn.SquaredError{}})
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v: want one line with %q", err, want)
		}
	}
}

func TestConstantsAreNotTrained(t *testing.T) {
	m := written(
		node("Sub", "centred", "x", "mean"), node("MatMul", "h", "centred", "v"), node("Mul", "scaled", "h", "scale"),
		node("Add", "masked", "scaled", "mask"), node("Greater", "above", "x", "limits"), node("Where", "y", "above", "masked", "h"))
	m.Tensors = append(m.Tensors, tensor("mean", []int{2}, .3, .4), tensor("mask", []int{2}, 0, -math.MaxFloat32), tensor("limits", []int{2}, .1, .2))
	if got := names(must(model.Of(whole(must(Options{}.of(m)))))); !slices.Equal(got, []string{"v"}) {
		t.Errorf("%q are trained", got)
	}
	if got := names(must(model.Of(whole(must(Options{Train: []string{"scale"}}.of(m)))))); !slices.Equal(got, []string{"v", "scale"}) {
		t.Errorf("%q are trained, where scale is asked for", got)
	}
}

func TestWeightsInConstantNodesAreTrained(t *testing.T) {
	m := written(node("Constant", "v"), node("MatMul", "y", "x", "v"))
	m.Nodes[0].Attributes, m.Tensors = []onnx.Attribute{{Name: "value", Value: m.Tensors[0]}}, nil
	if got := names(must(model.Of(whole(must(Options{}.of(m)))))); !slices.Equal(got, []string{"v"}) {
		t.Errorf("%q are trained", got)
	}
}

// Torch's exporter numbers the matrices that it transposes, and writes equal weights once.
func TestLayersAreFrozenByTheirNames(t *testing.T) {
	f, _, _, err := opened(folders(t, served+"exports.tar.zst")["bert-any-13"])
	if err != nil {
		t.Fatal(err)
	}
	net := whole(f)
	net.Layer = nn.Sequential{net.Layer, nn.Name("head", nn.Linear{Out: 3})}
	m := must(model.Of(net))
	if err := m.Freeze("model.bert.embeddings", "model.bert.encoder.layer.0"); err != nil {
		t.Fatal(err)
	}
	want := []string{"head.bias", "head.weight", "model.bert.pooler.dense.bias", "model.bert.pooler.dense.weight", "model.classifier.bias", "model.classifier.weight"}
	if got := slices.Sorted(slices.Values(names(m))); !slices.Equal(got, want) {
		t.Errorf("%q are trained, want %q", got, want)
	}
	net.Layer = nn.Name("base", f.Layer())
	if first := names(must(model.Of(net)))[0]; !strings.HasPrefix(first, "base.model.") {
		t.Errorf("within a layer called base, a weight is called %s", first)
	}
	if got := layerOf("/layer1/layer1.0/downsample/downsample.0/Conv"); got != "layer1.0.downsample.0" {
		t.Errorf("the layer is %s", got)
	}
}

func TestWeightsBesideTheFileAreRead(t *testing.T) {
	m, dir := written(node("MatMul", "y", "x", "v")), t.TempDir()
	var p onnxpb.ModelProto
	if err := proto.Unmarshal(must(m.Marshal()), &p); err != nil {
		t.Fatal(err)
	}
	v := p.Graph.Initializer[0]
	v.RawData, v.DataLocation = nil, onnxpb.TensorProto_EXTERNAL.Enum()
	v.ExternalData = []*onnxpb.StringStringEntryProto{{Key: proto.String("location"), Value: proto.String("model.onnx.data")}}
	path := filepath.Join(dir, "model.onnx")
	if err := errors.Join(os.WriteFile(path, must(proto.Marshal(&p)), 0o644), os.WriteFile(path+".data", m.Tensors[0].Data, 0o644)); err != nil {
		t.Fatal(err)
	}
	if got := must(model.Of(whole(must(Open(path))))).Params()[0].Data.Bytes; !bytes.Equal(got, m.Tensors[0].Data) {
		t.Errorf("v is %v", got)
	}
}

package nn_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// names is the Backend that lists parameters and states.
type names []string

func (n *names) Tensor(k nn.Kind, name string, s nn.Shape, _ func([]float32)) (any, error) {
	if k == nn.Param || k == nn.State {
		*n = append(*n, fmt.Sprint(name, s))
	}
	return nil, nil
}

func (n *names) Op(op.Op, nn.Shape, []nn.Value) (any, error) { return nil, nil }

func (n *names) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

func listed(t *testing.T, net nn.Net) names {
	t.Helper()
	var n names
	if _, err := net.Build(&n, 2); err != nil {
		t.Fatal(err)
	}
	return n
}

// The sizes are those of torchvision's networks of these depths.
func TestResNetsHaveTorchvisionsSizes(t *testing.T) {
	const smaller = 64 * 3 * (7*7 - 3*3) // is the first convolution
	for want, layer := range map[int]nn.Layer{
		21797672 - smaller: nn.ResNet34(1000),
		25557032 - smaller: nn.ResNet50(1000),
		25557032:           nn.ResNet{Blocks: []int{3, 4, 6, 3}, Bottleneck: true, Classes: 1000},
	} {
		all, _, err := nn.Net{Input: nn.Shape{3, 64, 64}, Layer: layer, Loss: nn.CrossEntropy{}}.Weights()
		got := 0
		for _, w := range all {
			if w.Kind == nn.Param {
				got += w.Shape.Size()
			}
		}
		if err != nil || got != want {
			t.Errorf("%d parameters, %v; want %d", got, err, want)
		}
	}
}

// Names and shapes are torchvision's, but for the matrix of fc, which is transposed.
func TestResNet18IsTorchvisions(t *testing.T) {
	got := listed(t, nn.Net{Input: nn.Shape{3, 32, 32}, Layer: nn.ResNet18(10), Loss: nn.CrossEntropy{}})
	if len(got) != 62+2*20 { // parameters, and the states of 20 batch norms
		t.Errorf("%d parameters and states, want 102", len(got))
	}
	for _, want := range []string{
		"conv1.weight[64 3 3 3]", "bn1.running_var[64]", "layer1.0.conv1.weight[64 64 3 3]", "layer1.1.bn2.bias[64]",
		"layer2.0.conv1.weight[128 64 3 3]", "layer2.0.downsample.0.weight[128 64 1 1]", "layer2.0.downsample.1.running_mean[128]",
		"layer4.1.conv2.weight[512 512 3 3]", "fc.weight[512 10]", "fc.bias[10]",
	} {
		if !slices.Contains(got, want) {
			t.Errorf("%s is missing", want)
		}
	}
	for _, name := range got {
		if strings.HasPrefix(name, "layer1") && strings.Contains(name, "downsample") {
			t.Errorf("%s: the first blocks need no other size", name)
		}
	}
}

func TestGPTsParameters(t *testing.T) {
	got := listed(t, nn.Net{Input: nn.Shape{5}, Layer: nn.GPT{Vocabulary: 7, Width: 8, Heads: 2, Blocks: 1, Dropout: 0.1}, Loss: nn.CrossEntropy{}})
	block := "blocks.0."
	want := []string{
		"token.weight[7 8]", "position.weight[5 8]",
		block + "norm1.weight[8]", block + "norm1.bias[8]",
		block + "attention.qkv.weight[8 24]", block + "attention.qkv.bias[24]", block + "attention.out.weight[8 8]", block + "attention.out.bias[8]",
		block + "norm2.weight[8]", block + "norm2.bias[8]",
		block + "linear1.weight[8 32]", block + "linear1.bias[32]", block + "linear2.weight[32 8]", block + "linear2.bias[8]",
		"norm.weight[8]", "norm.bias[8]", "head.weight[8 7]", "head.bias[7]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("parameters %v, want %v", got, want)
	}
}

// An operator's random bits hang from its layer's name, so no two layers may share it.
func TestDropoutsAreTold(t *testing.T) {
	net := nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.GPT{Vocabulary: 7, Width: 8, Heads: 2, Blocks: 2, Dropout: 0.1}}
	e := newEager(make([]float32, 10), make([]float32, 10))
	if _, err := net.Build(e, 2); err != nil {
		t.Fatal(err)
	}
	var drops []string
	for _, o := range e.ops {
		if strings.HasPrefix(o, "op.Dropout") {
			drops = append(drops, o)
		}
	}
	slices.Sort(drops)
	if n := len(slices.Compact(slices.Clone(drops))); len(drops) != 4 || n != 4 {
		t.Errorf("dropouts %v: want 4 different ones", drops)
	}
}

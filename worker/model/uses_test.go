package model_test

import (
	"maps"
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
)

func TestWeightUses(t *testing.T) {
	inOut, outIn := tensor.Use{Hidden: true, InOut: true}, tensor.Use{Hidden: true}
	gpt := tensor.Uses{
		"blocks.0.attention.qkv.weight": inOut, "blocks.0.attention.out.weight": inOut,
		"blocks.0.linear1.weight": inOut, "blocks.0.linear2.weight": inOut, "head.weight": {InOut: true},
	}
	for name, c := range map[string]struct {
		input nn.Shape
		layer nn.Layer
		role  worker.Role
		want  tensor.Uses
	}{
		"GPT":         {input: nn.Shape{3}, layer: nn.GPT{Vocabulary: 5, Width: 4, Heads: 2, Blocks: 1}, want: gpt},
		"part of GPT": {nn.Shape{3}, nn.GPT{Vocabulary: 5, Width: 4, Heads: 2, Blocks: 1}, worker.Role{Part: 1, Parts: 2, Stages: 2}, gpt},
		"convolution": {
			input: nn.Shape{1, 4, 4}, layer: nn.Sequential{nn.Conv2D{Out: 2, Kernel: 3}, nn.Flatten{}, nn.Linear{Out: 3, Transposed: true}},
			want: tensor.Uses{"0.weight": outIn, "2.weight": {}},
		},
		"LSTM with a tied output layer": {
			input: nn.Shape{3}, layer: nn.Sequential{nn.Embedding{Vocabulary: 5, Width: 4}, nn.LSTM{Hidden: 4}, nn.Linear{Out: 5, Tied: "0.weight"}},
			want: tensor.Uses{"1.weight_ih_l0": outIn, "1.weight_hh_l0": outIn},
		},
	} {
		m, err := model.Of(nn.Net{Input: c.input, Layer: c.layer, Loss: nn.CrossEntropy{}})
		if err == nil {
			err = m.Take(c.role)
		}
		if err != nil {
			t.Fatal(name, err)
		}
		if got, err := m.WeightUses(); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, c.want)
		}
	}
}

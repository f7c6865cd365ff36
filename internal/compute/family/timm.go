package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
)

// timm is a ResNet from the timm library. Its tensors have the same names as in torchvision.
type timm struct {
	Architecture string          `json:"architecture"`
	Classes      int             `json:"num_classes"`
	Labels       []string        `json:"label_names"`
	Pool         string          `json:"global_pool"`
	Arguments    json.RawMessage `json:"model_args"`
	Pretrained   struct {
		Input []int `json:"input_size"`
	} `json:"pretrained_cfg"`

	body nn.ResNet
}

var timmNets = map[string]nn.ResNet{
	"resnet18":  {Blocks: []int{2, 2, 2, 2}},
	"resnet34":  {Blocks: []int{3, 4, 6, 3}},
	"resnet50":  {Blocks: []int{3, 4, 6, 3}, Bottleneck: true},
	"resnet101": {Blocks: []int{3, 4, 23, 3}, Bottleneck: true},
	"resnet152": {Blocks: []int{3, 8, 36, 3}, Bottleneck: true},
}

func newTimm() network {
	m := &timm{Classes: 1000, Pool: "avg", Arguments: []byte("null")}
	m.Pretrained.Input = []int{3, 224, 224}
	return m
}

func (m *timm) traits(t *Traits) error {
	known, ok := timmNets[m.Architecture]
	if !ok {
		return fmt.Errorf("timm's architecture %q is not supported: use one of %s",
			m.Architecture, strings.Join(slices.Sorted(maps.Keys(timmNets)), ", "))
	}
	input := m.Pretrained.Input
	if len(input) != 3 {
		return fmt.Errorf("input_size is %v: want channels, height and width", input)
	}
	arguments := struct {
		Blocks   []int `json:"layers"`
		Widths   []int `json:"channels"`
		Channels int   `json:"in_chans"`
	}{slices.Clone(known.Blocks), []int{64, 128, 256, 512}, input[0]}
	strict := json.NewDecoder(bytes.NewReader(m.Arguments))
	strict.DisallowUnknownFields()
	if err := strict.Decode(&arguments); err != nil {
		return fmt.Errorf("model_args may have layers, channels and in_chans only: %w", err)
	}
	m.body = nn.ResNet{Blocks: arguments.Blocks, Widths: arguments.Widths, Bottleneck: known.Bottleneck}
	if err := cmp.Or(
		pixels{arguments.Channels, input[1:]}.image(t),
		stages("layers", m.body.Blocks, "channels", m.body.Widths),
		only("global_pool", m.Pool, "avg"),
	); err != nil || m.Classes == 0 { // a body without a head
		return err
	}
	if err := within(maxUnits, sizes{"num_classes": m.Classes}); err != nil {
		return err
	}
	if t.Labels = m.Labels; len(t.Labels) != m.Classes {
		t.Labels = Numbered(m.Classes)
	}
	return nil
}

func (m *timm) describe(d *Description, t Task, _ Traits) (string, error) {
	d.Name, d.Head = names{}.of, []string{"fc"}
	d.Layer = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		return b.Apply("fc", dense(len(t.Classes), true), m.body.Apply(b, x))
	})
	return m.Architecture, nil
}

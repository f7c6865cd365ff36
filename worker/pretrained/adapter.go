package pretrained

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/internal/weights"
	"github.com/gorun-ml/gorun/worker/nn"
)

const (
	adapterConfigFile = "adapter_config.json"
	adapterNotesFile  = "gorun.json"
	adapterPrefix     = "base_model.model." // of PEFT's names
)

// adapter is a folder of adapters in PEFT's format.
type adapter struct {
	dir     string
	config  adapterConfig
	notes   adapterNotes
	weights *weights.Set
}

// adapterConfig is the part of PEFT's LoraConfig that is read and written.
type adapterConfig struct {
	Kind     string             `json:"peft_type"`
	Task     *string            `json:"task_type"`
	Base     string             `json:"base_model_name_or_path"`
	Revision string             `json:"revision,omitempty"`
	Rank     int                `json:"r"`
	Alpha    float64            `json:"lora_alpha"`
	Dropout  float32            `json:"lora_dropout"`
	Ranks    map[string]int     `json:"rank_pattern,omitempty"`
	Alphas   map[string]float64 `json:"alpha_pattern,omitempty"`
	Layers   any                `json:"target_modules"`
	Whole    []string           `json:"modules_to_save"`
	InByOut  bool               `json:"fan_in_fan_out"`
	Root     bool               `json:"use_rslora,omitempty"` // the scale is Alpha/√Rank
}

// adapterNotes are what PEFT's files have no place for.
type adapterNotes struct {
	Digest  string   `json:"base_sha256"`
	Classes []string `json:"classes,omitempty"`
}

// variants are PEFT's settings with which a layer computes something else than LoRA's sum.
var variants = []string{"use_dora", "use_qalora", "lora_bias", "layer_replication", "alora_invocation_tokens", "target_parameters", "trainable_token_indices", "arrow_config"}

func readAdapter(dir string) (*adapter, error) {
	a := &adapter{dir: dir}
	var all map[string]any
	if err := readJSON(dir, adapterConfigFile, &a.config, &all); err != nil {
		return nil, err
	}
	if err := readJSON(dir, adapterNotesFile, &a.notes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	const merge = "merge them by PEFT's merge_and_unload, and open that model"
	for _, name := range variants {
		if v := all[name]; v != nil && v != false {
			return nil, fmt.Errorf("%s is set, and gorun reads plain LoRA: %s", name, merge)
		}
	}
	switch c := a.config; {
	case c.Kind != "LORA":
		return nil, fmt.Errorf("their peft_type is %q, and gorun reads LORA: %s", c.Kind, merge)
	case c.Base == "" || !(c.Alpha > 0):
		return nil, fmt.Errorf("%s lacks base_model_name_or_path or lora_alpha: write them there", adapterConfigFile)
	}
	var err error
	a.weights, err = weights.Open(filepath.Join(dir, weights.AdapterFile))
	if err != nil && exists(dir, "adapter_model.bin") {
		err = errors.New("they are a pickle, which gorun never reads: save them by PEFT with safe_serialization=True")
	}
	return a, err
}

func readJSON(dir, name string, to ...any) error {
	text, err := os.ReadFile(filepath.Join(dir, name))
	for _, v := range to {
		if err != nil {
			break
		}
		if err = json.Unmarshal(bom.Decode(text), v); err != nil {
			err = fmt.Errorf("%s is damaged (%w): save the adapters again", name, err)
		}
	}
	return err
}

// base is the model that the adapters were trained beside, as Open takes it.
func (a *adapter) base() string {
	if a.config.Revision != "" && !exists(a.config.Base, "") {
		return a.config.Base + "@" + a.config.Revision
	}
	return a.config.Base
}

// fits refuses a base that has changed since gorun trained the adapters.
func (a *adapter) fits(base *weights.Set) error {
	if a.notes.Digest == "" {
		return nil
	}
	digest, err := base.Digest()
	if err == nil && digest != a.notes.Digest {
		err = fmt.Errorf("the adapters in %s were trained beside the weights %.12s, and %s has %.12s: name the right model in their %s",
			a.dir, a.notes.Digest, a.config.Base, digest, adapterConfigFile)
	}
	return err
}

// overlay adds the adapters' tensors to their base's. It returns a LoRA for each layer that has an
// adapter, and the tensors that were trained whole.
func (a *adapter) overlay(base *stored, rename func(string) (string, bool)) (adapters []nn.LoRA, whole []string) {
	for _, own := range a.weights.Names() {
		t, _ := a.weights.Tensor(own)
		name, part := strings.TrimPrefix(own, adapterPrefix), ""
		for _, suffix := range []string{nn.AdapterA, nn.AdapterB} {
			if layer, ok := strings.CutSuffix(name, suffix); ok {
				name, part = layer+".weight", suffix
			}
		}
		layer := strings.TrimSuffix(name, ".weight")
		if renamed, used := rename(name); used { // else it is left over, which is an error
			name = renamed
		}
		if part == "" {
			whole = append(whole, strings.TrimSuffix(strings.TrimSuffix(name, ".weight"), ".bias"))
		} else {
			name = strings.TrimSuffix(name, ".weight") + part
		}
		if part == nn.AdapterA && len(t.Shape) == 2 {
			adapters = append(adapters, a.config.lora(layer, strings.TrimSuffix(name, part), t.Shape[0]))
		}
		base.put(name, t)
		base.added[name] = true
	}
	return adapters, slices.Compact(whole)
}

// lora is the adapter of a layer, which PEFT and the network may call differently.
func (c adapterConfig) lora(theirs, ours string, rank int) nn.LoRA {
	l := nn.LoRA{Rank: rank, Of: "^" + regexp.QuoteMeta(ours), Alpha: c.Alpha, Dropout: c.Dropout}
	longest := 0 // PEFT takes the first that fits, and JSON's objects have no order
	for pattern, alpha := range c.Alphas {
		if fits, _ := regexp.MatchString(`^(?:.*\.)?(?:`+pattern+`)$`, theirs); fits && len(pattern) > longest {
			l.Alpha, longest = alpha, len(pattern)
		}
	}
	if c.Root {
		l.Alpha *= math.Sqrt(float64(rank))
	}
	return l
}

// configOf is PEFT's description of adapters. It names each layer in full.
func configOf(adapted []nn.Adapted) adapterConfig {
	first := adapted[0]
	c := adapterConfig{
		Kind: "LORA", Rank: first.Rank, Alpha: first.Alpha, Dropout: first.Dropout, InByOut: !first.Transposed,
		Ranks: map[string]int{}, Alphas: map[string]float64{},
	}
	var layers []string
	for _, a := range adapted {
		layers = append(layers, a.Layer)
		if a.Rank != c.Rank {
			c.Ranks[a.Layer] = a.Rank
		}
		if a.Alpha != c.Alpha {
			c.Alphas[a.Layer] = a.Alpha
		}
	}
	c.Layers = layers
	return c
}

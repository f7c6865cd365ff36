package pretrained

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/internal/text/bom"
)

const (
	adapterConfigFile = "adapter_config.json"
	adapterNotesFile  = "gorun.json"
	adapterPrefix     = "base_model.model." // prefix of PEFT's tensor names
)

// adapter is a directory of LoRA adapters in PEFT's format.
type adapter struct {
	dir     string
	text    json.RawMessage // contents of adapter_config.json
	config  adapterConfig
	notes   adapterNotes
	weights *weights.Set
	tensors []adapterTensor
}

// adapterNotes is the contents of gorun.json, which holds metadata that PEFT's files have no field for: the base
// weights' digest and the class names.
type adapterNotes struct {
	Digest  string   `json:"base_sha256"`
	Classes []string `json:"classes,omitempty"`
}

// readAdapter opens a directory of adapters, and adds the settings and tensors that it ignores to w.
func readAdapter(dir string, w *settings.Warning) (*adapter, error) {
	a := &adapter{dir: dir}
	var kind struct {
		Kind string `json:"peft_type"`
	}
	if err := readJSON(dir, adapterConfigFile, &kind, &a.text); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkKind(kind.Kind), readJSON(dir, adapterConfigFile, &a.config)); err != nil {
		return nil, err
	}
	if err := readJSON(dir, adapterNotesFile, &a.notes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	found := settings.Check(a.text, adapterKeys, a.config)
	if err := a.config.check(found); err != nil {
		return nil, err
	}
	w.Add(adapterConfigFile, found)
	var err error
	if a.weights, err = weights.Open(filepath.Join(dir, weights.AdapterFile)); err != nil {
		if exists(dir, "adapter_model.bin") {
			err = errors.New("the weights are a pickle file, which gorun never reads: save them in PEFT with safe_serialization=True")
		}
		return nil, err
	}
	return a, a.readTensors(w)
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

// base returns the name of the adapters' base model, in the form that Open accepts.
func (a *adapter) base() string {
	if a.config.Revision != "" && !exists(a.config.Base, "") {
		return a.config.Base + "@" + a.config.Revision
	}
	return a.config.Base
}

// checkBase returns an error if the base weights have changed since gorun trained the adapters.
func (a *adapter) checkBase(base *weights.Set) error {
	if a.notes.Digest == "" {
		return nil
	}
	digest, err := base.Digest()
	if err == nil && digest != a.notes.Digest {
		err = fmt.Errorf("the adapters in %s were trained on base weights %.12s, but %s has %.12s: set the correct base model in their %s",
			a.dir, a.notes.Digest, a.config.Base, digest, adapterConfigFile)
	}
	return err
}

package export

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// What a checkpoint notes of the network, so that a bundle can be made of it without the
// program.
const (
	noteNetwork       = "export.network"       // the ONNX model in base64, its weights as further inputs
	notePreprocessing = "export.preprocessing" // JSON
	noteProvenance    = "export.provenance"    // JSON
	noteInputs        = "export.inputs"        // how many of the model's inputs are not weights, if not 1

	noteFailure = checkpoint.ExportFailureNote // why there is no network
)

// mostNetwork bounds a description, of which every manifest has a copy.
const mostNetwork = 1 << 20

// Notes are what a worker.State's Notes must be for its checkpoints to be exported by
// Checkpoint: t's network, how data is prepared, and where it comes from. A network that can't
// be exported is trained all the same, after a warning; Check refuses it. The notes are
// computed on the first call, so that a restarted rank does not delay the others.
func Notes(t Trained) func() map[string]string {
	return sync.OnceValue(func() map[string]string { return notes(t) })
}

func notes(t Trained) map[string]string {
	notes := make(map[string]string)
	network, inputs, err := encode(&t)
	if err != nil {
		notes[noteFailure] = err.Error()
		return notes
	}
	notes[noteNetwork] = network
	if inputs != 1 {
		notes[noteInputs] = strconv.Itoa(inputs)
	}
	for key, v := range map[string]any{notePreprocessing: t.Preprocessing, noteProvenance: t.provenance()} {
		text, err := json.Marshal(v)
		if err != nil {
			return map[string]string{noteFailure: err.Error()}
		}
		notes[key] = string(text)
	}
	return notes
}

func encode(t *Trained) (note string, inputs int, err error) {
	if _, ok := t.Net.(weighted); ok {
		return "", 0, errors.New("a checkpoint can't be exported for a graph.Between: have the program save a bundle")
	}
	m, err := outline(t.Net)
	if err != nil {
		return "", 0, err
	}
	if t.Preprocessing, err = t.prepare(m); err != nil {
		return "", 0, err
	}
	inputs = len(m.Inputs)
	var constants []onnx.Tensor
	for _, w := range m.Tensors {
		if w.Data != nil {
			constants = append(constants, w)
			continue
		}
		v := onnx.Value{Name: w.Name, Type: w.Type}
		for _, d := range w.Shape {
			v.Shape = append(v.Shape, onnx.Dim{Size: d})
		}
		m.Inputs = append(m.Inputs, v)
	}
	m.Tensors = constants
	file, err := m.Marshal()
	if err != nil {
		return "", 0, err
	}
	if len(file) > mostNetwork {
		return "", 0, fmt.Errorf("the network's description has %d bytes, and checkpoints note at most %d: have the program save a bundle",
			len(file), mostNetwork)
	}
	return base64.StdEncoding.EncodeToString(file), inputs, nil
}

// ErrNoNetwork is returned for a checkpoint that doesn't say what network its numbers are of.
var ErrNoNetwork = errors.New("the checkpoint does not describe its network: set worker.State's Notes to export.Notes and go on with --resume, or have the program save a bundle")

// Checkpoint adds what a checkpoint holds to the bundle dir, or makes one. The same checkpoint
// gives the same bytes, and no second version after its own.
func Checkpoint(dir string, meta checkpoint.Meta, tensors []checkpoint.Tensor) (version int, added bool, err error) {
	if why := meta.Extra[noteFailure]; why != "" {
		return 0, false, errors.New(why)
	}
	m, err := decode(meta.Extra)
	if err != nil {
		return 0, false, err
	}
	v := bundle.Version{Model: m, Provenance: provenance(meta)}
	var own map[string]string
	for key, to := range map[string]any{notePreprocessing: &v.Preprocessing, noteProvenance: &own} {
		if err := json.Unmarshal([]byte(meta.Extra[key]), to); err != nil {
			return 0, false, fmt.Errorf("the checkpoint's %s: %w", key, err)
		}
	}
	maps.Copy(v.Provenance, own)
	for _, t := range tensors {
		if !strings.HasPrefix(t.Name, "optimizer.") && !strings.HasPrefix(t.Name, "extra.") {
			v.Weights = append(v.Weights, t)
		}
	}
	m.Name, m.Producer = bundle.Name(dir), "gorun"
	if err := fill(m, among(v.Weights)); err != nil {
		return 0, false, err
	}
	if version, done, err := saved(dir, v.Provenance); done || err != nil {
		return version, false, err
	}
	version, err = bundle.Write(dir, v)
	return version, err == nil, err
}

// decode returns the network that the notes describe. Its weights have no values yet.
func decode(notes map[string]string) (*onnx.Model, error) {
	note := notes[noteNetwork]
	if note == "" {
		return nil, ErrNoNetwork
	}
	file, err := base64.StdEncoding.DecodeString(note)
	if err != nil {
		return nil, fmt.Errorf("the checkpoint's %s: %w", noteNetwork, err)
	}
	m, err := onnx.Parse(file)
	if err != nil {
		return nil, fmt.Errorf("the checkpoint's %s: %w", noteNetwork, err)
	}
	inputs, err := strconv.Atoi(cmp.Or(notes[noteInputs], "1"))
	if err != nil || inputs < 1 || inputs > len(m.Inputs) {
		return nil, fmt.Errorf("the checkpoint's %s is %q: want 1 to %d", noteInputs, notes[noteInputs], len(m.Inputs))
	}
	for _, v := range m.Inputs[inputs:] {
		t := onnx.Tensor{Name: v.Name, Type: v.Type}
		for _, d := range v.Shape {
			t.Shape = append(t.Shape, d.Size)
		}
		m.Tensors = append(m.Tensors, t)
	}
	m.Inputs = m.Inputs[:inputs]
	return m, nil
}

// provenance is what a checkpoint says of itself, under the names that sessions use.
func provenance(meta checkpoint.Meta) map[string]string {
	p := map[string]string{
		"job": meta.Job, "run": meta.Run, "steps": strconv.Itoa(meta.Step), "seed": strconv.FormatUint(meta.Seed, 10),
		"generations": fmt.Sprintf("%d: %d ranks", meta.Generation, meta.Ranks), // that took the checkpoint
	}
	for _, key := range []string{"samples", "batch"} {
		if v := meta.Extra[key]; v != "" {
			p[key] = v
		}
	}
	return p
}

package export

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gorun-ml/gorun/internal/control/currentjob"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Keys of the checkpoint notes that describe the network, so that a checkpoint can be exported without the training
// program.
const (
	noteNetwork       = "export.network"       // base64 ONNX model, with its weights declared as extra inputs
	notePreprocessing = "export.preprocessing" // JSON
	noteProvenance    = "export.provenance"    // JSON
	noteInputs        = "export.inputs"        // number of inputs that are not weights; omitted if 1

	noteFailure = checkpoint.ExportFailureNote // why the network could not be described
)

// maxNetworkBytes limits the size of the network description, because every checkpoint manifest contains a copy.
const maxNetworkBytes = 1 << 20

// Notes returns a function to assign to worker.State.Notes. It records t's network, preprocessing and provenance in
// the job's checkpoints, so that [Checkpoint] can export them later. If the network can't be exported, the job
// prints a warning and still trains; use [Check] to fail instead. The function does its work on its first call
// rather than up front, so that a restarted rank does not delay the other ranks.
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
		return "", 0, errors.New("a checkpoint can't be exported for a graph.Between: save a bundle from the program instead")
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
	if len(file) > maxNetworkBytes {
		return "", 0, fmt.Errorf("the network's description has %d bytes, but a checkpoint can store at most %d: save a bundle from the program instead",
			len(file), maxNetworkBytes)
	}
	return base64.StdEncoding.EncodeToString(file), inputs, nil
}

// ErrNoNetwork is returned for a checkpoint that does not describe the network that its weights belong to.
var ErrNoNetwork = errors.New("the checkpoint does not describe its network: " +
	"set worker.State's Notes to export.Notes and continue with --resume, or save a bundle from the program")

// distProgress names a tensor that only the checkpoints of package dist have.
const distProgress = "extra.dist.progress"

// distNetworkError is ErrNoNetwork with the remedy for a program that uses package dist, and so has no worker.State.
type distNetworkError struct{}

func (distNetworkError) Is(target error) bool { return target == ErrNoNetwork }

func (distNetworkError) Error() string {
	return "a checkpoint of a worker/dist program has the weights, but not the graph: " +
		"call export.Save(dir, export.Trained{Net: graph.Between(inputs, outputs)}) on rank 0 after the training loop, " +
		"and run the program again with the same --checkpoint and --resume, which skips the completed steps (docs/guides/bundles.md)"
}

// Checkpoint exports a checkpoint as a new version of the bundle dir, creating the bundle if needed. The same
// checkpoint always produces the same bytes. If the newest version already came from this checkpoint, no version is
// added. Under gorun bench scaling, Checkpoint writes nothing and returns version 0.
func Checkpoint(dir string, meta checkpoint.Meta, tensors []checkpoint.Tensor) (version int, added bool, err error) {
	if currentjob.InBenchmark() {
		return 0, false, nil
	}
	if why := meta.Extra[noteFailure]; why != "" {
		return 0, false, errors.New(why)
	}
	if slices.ContainsFunc(tensors, func(t checkpoint.Tensor) bool { return t.Name == distProgress }) {
		return 0, false, distNetworkError{}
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

// decode returns the ONNX graph stored in a checkpoint's notes (see [Notes]). Its weights have no values yet.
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

// provenance returns the bundle provenance for a model exported from a checkpoint. It uses the same keys as
// [Session]'s Provenance method.
func provenance(meta checkpoint.Meta) map[string]string {
	p := map[string]string{
		"job": meta.Job, "run": meta.Run, "steps": strconv.Itoa(meta.Step), "seed": strconv.FormatUint(meta.Seed, 10),
		"generations": fmt.Sprintf("%d: %d ranks", meta.Generation, meta.Ranks), // the generation that wrote the checkpoint
	}
	for _, key := range []string{"samples", "batch"} {
		if v := meta.Extra[key]; v != "" {
			p[key] = v
		}
	}
	return p
}

package pretrained

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Session is the subset of worker.Session that Save needs.
type Session interface {
	Rank() int
	Trained() []checkpoint.Tensor
	Summary(format string, args ...any)
}

// Save writes the weights that s has trained for the last Net to a directory or an object store. Only rank 0
// writes. A network with adapters is saved in PEFT's format, and any other as a full model in the format of
// transformers. Open and gorun generate read both.
func (f *File) Save(s Session, dir string) error {
	if f.built != nil && len(f.built.net.Adapters) > 0 {
		return f.save(s, dir, "adapters", f.writeAdapters)
	}
	return f.SaveMerged(s, dir)
}

// SaveMerged is like Save, but always writes a full model. Adapters are merged into the weights of their layers.
func (f *File) SaveMerged(s Session, dir string) error { return f.save(s, dir, "model", f.writeWhole) }

func (f *File) save(s Session, dir, what string, write func(string, []checkpoint.Tensor) error) error {
	if r, ok := s.(interface{ Replaying() bool }); s.Rank() != 0 || ok && r.Replaying() {
		return nil
	}
	if job, ok := s.(interface{ Benchmark() bool }); ok && job.Benchmark() {
		return nil
	}
	if f.built == nil {
		return errors.New("saving a pretrained.File: nothing was trained: train its Net first")
	}
	dir, err := mirror.Resolve(dir)
	if err == nil {
		err = f.checkFolder(dir, what == "adapters")
	}
	if err != nil {
		return worker.BadInput(err)
	}
	trained := s.Trained()
	if failed, ok := s.(interface{ Err() error }); ok && failed.Err() != nil {
		return failed.Err() // also after a stop or a resize, which ends training early
	}
	fill := func(dir string) error {
		err := write(dir, trained)
		for _, name := range companions {
			if err == nil {
				err = f.copy(name, dir)
			}
		}
		if err != nil {
			return err
		}
		return f.resizePreprocessor(dir)
	}
	if store.IsAddress(dir) {
		err = f.upload(dir, what == "adapters", fill)
	} else {
		err = fill(dir)
	}
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
		return &checkpoint.IOError{What: what + " " + dir, Err: failed}
	} else if err != nil {
		return fmt.Errorf("saving the %s: %w", what, err)
	}
	s.Summary("%s saved to %s", what, dir)
	return nil
}

// CheckFolder returns an error if Save could not write the last Net to dir. Call it before training. An empty dir
// is not an error. It checks only this host's file system.
func (f *File) CheckFolder(dir string) error {
	if dir == "" {
		return nil
	}
	return worker.BadInput(f.checkFolder(dir, f.built != nil && len(f.built.net.Adapters) > 0))
}

// conflict returns an error if dir holds the base model, holds a full model when saving adapters, or holds adapters
// when saving a full model.
func conflict(dir string, adapters, base bool, has func(name string) bool) error {
	switch {
	case base:
		return fmt.Errorf("%s holds the model that training starts from: save to another directory", dir)
	case adapters && has(configFile):
		return fmt.Errorf("%s holds a full model: save the adapters to another directory", dir)
	case !adapters && has(adapterConfigFile):
		return fmt.Errorf("%s holds adapters: save the full model to another directory", dir)
	}
	return nil
}

func (f *File) checkFolder(dir string, adapters bool) error {
	dir, err := mirror.Resolve(dir)
	if err != nil {
		return err
	}
	if store.IsAddress(dir) {
		b, _, err := f.openPrefix(context.Background(), dir, adapters)
		if err == nil {
			b.Close()
		}
		return err
	}
	own, _ := os.Stat(f.dir)
	there, err := os.Stat(dir)
	if err := conflict(dir, adapters, err == nil && os.SameFile(own, there), func(name string) bool { return exists(dir, name) }); err != nil {
		return err
	}
	if err := disk.Writable(dir); err != nil {
		return fmt.Errorf("can't write to %s: %w: choose another directory", dir, err)
	}
	return nil
}

func (f *File) writeWhole(dir string, trained []checkpoint.Tensor) error {
	numbers := make(map[string][]float32)
	for _, t := range trained {
		numbers[t.Name] = kernels.As[float32](t.Data)
	}
	_, merged, err := f.built.net.Merged(numbers)
	if err != nil {
		return err
	}
	var sources []weights.Source
	var room []float32 // for one tensor at a time
	for _, w := range merged {
		sources = append(sources, weights.Source{Name: w.Name, Shape: w.Shape, Type: kernels.Float32, Data: func() (kernels.Vector, error) {
			room = slices.Grow(room[:0], w.Shape.Size())[:w.Shape.Size()]
			w.Read(room)
			return kernels.Of(room), nil
		}})
		// PyTorch expects this counter, although it is unused when a momentum is set.
		if norm, ok := strings.CutSuffix(w.Name, ".running_var"); ok {
			sources = append(sources, weights.From(checkpoint.Tensor{Name: norm + ".num_batches_tracked", Data: kernels.Of([]int64{0})}))
		}
	}
	var config map[string]json.RawMessage
	if err := json.Unmarshal(f.built.config, &config); err != nil {
		return err
	}
	for _, key := range []string{"dtype", "torch_dtype"} { // transformers loads the weights in this type
		if config[key] != nil {
			config[key] = json.RawMessage(`"float32"`)
		}
	}
	if err := weights.Write(dir, sources); err != nil {
		return err
	}
	return writeJSON(dir, configFile, config)
}

func (f *File) writeAdapters(dir string, trained []checkpoint.Tensor) error {
	if f.adapter != nil {
		return f.rewriteAdapters(dir, trained)
	}
	net := f.built.net
	all, adapted, err := net.Weights()
	if err != nil {
		return err
	}
	for i := range adapted {
		adapted[i].Layer = f.built.module(adapted[i].Layer)
	}
	config, notes := configOf(adapted), adapterNotes{Classes: f.built.classes}
	if notes.Digest, err = f.weights.Digest(); err != nil {
		return err
	}
	if config.Base, config.Revision, err = f.origin(); err != nil {
		return err
	}
	if f.family.Writes && len(notes.Classes) == 0 {
		config.Task = new("CAUSAL_LM")
	}
	config.Whole = net.Base.Head
	var sources []weights.Source
	for _, w := range all {
		t := checkpoint.Tensor{Name: w.Name, Shape: w.Shape}
		switch i := slices.IndexFunc(trained, func(t checkpoint.Tensor) bool { return t.Name == w.Name }); {
		case w.Kind == nn.Constant:
			continue
		case i >= 0:
			t = trained[i]
		default: // frozen by Freeze, so it still has its initial value
			t.Data = kernels.Of(w.Numbers())
		}
		t.Name = adapterPrefix + f.built.module(t.Name)
		sources = append(sources, weights.From(t))
	}
	if err := weights.WriteAdapters(dir, sources); err != nil {
		return err
	}
	return errors.Join(writeJSON(dir, adapterNotesFile, notes), writeJSON(dir, adapterConfigFile, config))
}

// rewriteAdapters saves adapters that were read from a directory, with their original settings and tensor names.
func (f *File) rewriteAdapters(dir string, trained []checkpoint.Tensor) error {
	a := f.adapter
	digest, err := f.weights.Digest()
	if err != nil {
		return err
	}
	all, _, err := f.built.net.Weights()
	if err != nil {
		return err
	}
	e := f.family.Embedding()
	var sources []weights.Source
	for _, t := range a.tensors {
		name, _ := t.name(f.built.name)
		if e.Tied && name == e.Head {
			name = e.Table
		}
		if i := slices.IndexFunc(trained, func(t checkpoint.Tensor) bool { return t.Name == name }); i >= 0 {
			t.Data = trained[i].Data
		} else if i := slices.IndexFunc(all, func(w nn.Weight) bool { return w.Name == name }); i >= 0 && all[i].Kind != nn.Constant {
			t.Data = kernels.Of(all[i].Numbers()) // frozen by Freeze, so it still has its initial value
		}
		sources = append(sources, weights.From(t.Tensor))
	}
	if err := weights.WriteAdapters(dir, sources); err != nil {
		return err
	}
	return errors.Join(writeJSON(dir, adapterNotesFile, adapterNotes{digest, f.built.classes}), writeJSON(dir, adapterConfigFile, a.text))
}

// origin returns the location of the base model for PEFT: a Hub name and commit, a directory, or an object store
// URL.
func (f *File) origin() (name, revision string, err error) {
	switch {
	case store.IsAddress(f.name):
		return f.name, "", nil
	case exists(f.name, ""), strings.HasPrefix(f.name, "file:"):
		name, err = filepath.Abs(f.dir)
		return name, "", err
	}
	name, _, _ = strings.Cut(f.name, "@")
	return name, filepath.Base(f.dir), nil // a snapshot is named by its commit
}

// copy copies one of the model's files to dir. If the model has no such file, it removes any stale one from dir.
func (f *File) copy(name, dir string) error {
	text, err := os.ReadFile(f.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.Remove(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	} else if err != nil {
		return err
	}
	return atomicfile.WriteBytes(filepath.Join(dir, name), atomicfile.Options{}, text)
}

func writeJSON(dir, name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteBytes(filepath.Join(dir, name), atomicfile.Options{}, append(text, '\n'))
}

package weights

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// The names that transformers and PEFT give their files.
const (
	ModelFile   = "model.safetensors"
	IndexFile   = "model.safetensors.index.json"
	AdapterFile = "adapter_model.safetensors"
)

// index is the contents of model.safetensors.index.json, which maps each tensor to the file that holds it.
type index struct {
	Metadata map[string]any    `json:"metadata"`
	Files    map[string]string `json:"weight_map"` // by tensor name
}

func readIndex(path string) (index, error) {
	var x index
	text, err := os.ReadFile(path)
	if err != nil {
		return x, err
	}
	if err := json.Unmarshal(text, &x); err != nil {
		return x, fmt.Errorf("%s is truncated or damaged (%w): download or copy it again", path, err)
	}
	if len(x.Files) == 0 {
		return x, fmt.Errorf("%s has no weight_map: download or copy it again", path)
	}
	for _, name := range x.Files {
		if !filepath.IsLocal(name) || filepath.Ext(name) != ".safetensors" {
			return x, fmt.Errorf("%s names %q, which is not a safetensors file in the same directory: fix the index", path, name)
		}
	}
	return x, nil
}

func (x index) shards() []string { return slices.Compact(slices.Sorted(maps.Values(x.Files))) }

// Shards returns the sorted names of the files that the index in dir lists.
func Shards(dir string) ([]string, error) {
	x, err := readIndex(filepath.Join(dir, IndexFile))
	return x.shards(), err
}

// locate returns the paths of a model's safetensors files, given a file or a model directory. If the model has an
// index, locate also returns the file of each tensor.
func locate(path string) (paths []string, byTensor map[string]string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, nil, fmt.Errorf("weights %s: %w", path, errors.Unwrap(err))
	}
	if !info.IsDir() {
		return []string{path}, nil, nil
	}
	for _, name := range []string{ModelFile, IndexFile, AdapterFile} {
		if _, err := os.Lstat(filepath.Join(path, name)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if name == IndexFile {
			return locateShards(path)
		}
		return []string{filepath.Join(path, name)}, nil, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return nil, nil, Absent(path, names)
}

func locateShards(dir string) (paths []string, byTensor map[string]string, err error) {
	x, err := readIndex(filepath.Join(dir, IndexFile))
	if err != nil {
		return nil, nil, err
	}
	for _, name := range x.shards() {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, fmt.Errorf("%s lacks %s, which %s names: download or copy that file too", dir, name, IndexFile)
		}
		paths = append(paths, path)
	}
	for tensor, name := range x.Files {
		x.Files[tensor] = filepath.Join(dir, name)
	}
	return paths, x.Files, nil
}

// Absent returns an error that explains why a model has no weights that Open can read. model names it in the
// message, and names lists the files that it does have.
func Absent(model string, names []string) error {
	for _, name := range names {
		if filepath.Ext(name) == ".safetensors" {
			return fmt.Errorf("%s has %s, but neither %s nor %s: rename the file, or add the index", model, name, ModelFile, IndexFile)
		}
	}
	for _, name := range names {
		if slices.Contains([]string{".bin", ".pt", ".pth", ".ckpt"}, filepath.Ext(name)) && name != "training_args.bin" {
			return pickleError(name + " in " + model)
		}
	}
	return fmt.Errorf("%s has no weights: it needs %s, or %s with its files", model, ModelFile, IndexFile)
}

func pickleError(path string) error {
	return fmt.Errorf("%s is a pickle, which can run code and is never read: "+
		"load the model with transformers' from_pretrained, and write safetensors with save_pretrained", path)
}

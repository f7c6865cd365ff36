package bundle

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// CopyVersion copies one version from a source bundle (from) to a destination bundle (dir), and returns its version
// number in the destination. Both bundles must be local directories with the same model name.
func CopyVersion(dir, from string, version int) (number int, err error) {
	if err := Verify(from); err != nil {
		return 0, err
	}
	m, err := Load(from, version)
	if err != nil {
		return 0, err
	}
	versions, err := Modules(from, version)
	if err != nil {
		return 0, err
	}
	var modules []debug.Module
	for path, v := range versions {
		modules = append(modules, debug.Module{Path: path, Version: v})
	}
	fill := func(folder, _ string, number int) error {
		if err := os.CopyFS(folder, os.DirFS(filepath.Join(from, strconv.Itoa(version)))); err != nil {
			return err
		}
		return renumber(filepath.Join(folder, "model.safetensors"), number)
	}
	return addVersion(dir, m, modules, fill, 0, func() {})
}

// renumber sets the bundle version number in the metadata of the safetensors file at path. It does nothing if the
// file is missing or records no version.
func renumber(path string, number int) error {
	if _, err := os.Stat(path); os.IsNotExist(err) {
		return nil
	}
	weights, metadata, err := checkpoint.ReadModel(path)
	if err != nil || metadata["version"] == "" {
		return err
	}
	metadata["version"] = fmt.Sprint(number)
	if err := checkpoint.WriteModel(path, weights, metadata); err != nil {
		return err
	}
	return os.Chmod(path, 0o644)
}

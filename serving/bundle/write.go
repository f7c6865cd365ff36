package bundle

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// Write adds a version to the bundle dir, creating the bundle if needed. The model is named after the directory.
// Write returns the new version number, which is one more than the highest. The version appears atomically, and
// concurrent writers each add a separate version.
func Write(dir string, v Version) (number int, err error) { return write(dir, v, func() {}) }

func write(dir string, v Version, step func()) (number int, err error) {
	if dir, err = resolve(dir); err == nil {
		err = CheckName(dir)
	}
	switch {
	case err != nil:
		return 0, err
	case store.IsAddress(dir):
		return writeStored(dir, v)
	}
	return writeAfter(dir, v, 0, step)
}

// writeAfter adds v to a local bundle and returns its version number. That number is greater than all versions in
// dir. It is also greater than the argument taken, the highest number that is in use elsewhere, such as in an
// object store.
func writeAfter(dir string, v Version, taken int, step func()) (number int, err error) {
	var modules []debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		modules = program(info)
	}
	return addVersion(dir, v.Model, modules, v.write, taken, step)
}

// addVersion adds a version of model m to a local bundle, and calls fill to write the version's files. modules
// lists the Go modules of the program that created the model.
func addVersion(dir string, m *onnx.Model, modules []debug.Module, fill func(folder, name string, number int) error,
	taken int, step func(),
) (number int, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return 0, fmt.Errorf("bundle %s: %w", dir, err)
		}
		defer func() {
			if err != nil {
				os.Remove(dir) // succeeds only if dir is empty
			}
		}()
	}
	u, err := begin(dir, step)
	if err != nil {
		return 0, err
	}
	defer u.end(&err)
	numbers, err := Versions(dir)
	if err != nil {
		return 0, err
	}
	number = slices.Max(append(numbers, taken)) + 1
	folder := filepath.Join(u.temp, strconv.Itoa(number))
	if err := os.Mkdir(folder, 0o755); err != nil {
		return 0, fmt.Errorf("bundle %s: %w", dir, err)
	}
	if err := fill(folder, Name(dir), number); err != nil {
		return 0, fmt.Errorf("bundle %s: %w", dir, err)
	}
	fresh, err := digests(folder)
	if err != nil {
		return 0, fmt.Errorf("bundle %s: %w", dir, err)
	}
	for file, sum := range fresh {
		u.listed[path.Join(strconv.Itoa(number), file)] = sum
	}
	return number, u.commit(m, number, modules)
}

// Drop removes a version from the bundle dir. The newest remaining version becomes the one that is served and that
// the bundle-wide files describe.
func Drop(dir string, number int) error {
	dir, err := resolve(dir)
	switch {
	case err != nil:
		return err
	case store.IsAddress(dir):
		return dropStored(dir, number)
	}
	return drop(dir, number, func() {})
}

func drop(dir string, number int, step func()) (err error) {
	u, err := begin(dir, step)
	if err != nil {
		return err
	}
	defer u.end(&err)
	numbers, err := Versions(dir)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(numbers), func(n int) bool { return n == number })
	switch {
	case len(others) == len(numbers):
		return fmt.Errorf("bundle %s has no version %d: it has %v", dir, number, numbers)
	case len(others) == 0:
		return fmt.Errorf("bundle %s has only version %d: remove the directory instead", dir, number)
	}
	newest := slices.Max(others)
	prefix := strconv.Itoa(number) + "/"
	maps.DeleteFunc(u.listed, func(file, _ string) bool { return strings.HasPrefix(file, prefix) })
	if err := os.WriteFile(filepath.Join(u.temp, dropped+strconv.Itoa(number)), nil, 0o644); err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	m, err := Load(dir, newest)
	if err != nil {
		return err
	}
	return u.commit(m, newest, nil)
}

// Finish completes an update of the bundle dir that was fully staged when its writer was killed.
func Finish(dir string) error {
	u, err := begin(dir, func() {})
	if err != nil {
		return err
	}
	u.end(&err)
	return err
}

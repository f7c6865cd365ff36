package registry

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// free says whether a bundle may be put to dir: there is nothing, or a bundle to replace.
func free(dir string, replace bool) error {
	if err := location.CheckFile(dir); err != nil {
		return fmt.Errorf("bundle %w", err)
	}
	if err := bundle.CheckName(dir); err != nil {
		return err
	}
	_, err := os.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !replace {
		return fmt.Errorf("%s exists: name another folder with -o, or replace what is there with --replace", dir)
	}
	if _, err := bundle.Digest(dir); err != nil {
		return fmt.Errorf("%s holds no bundle, and is not replaced: name another folder with -o", dir)
	}
	return nil
}

// place moves a bundle to dir, at once if it can. What was there is fresh or aside then.
func place(fresh, dir, aside string) error {
	if exchange(fresh, dir) {
		return nil
	}
	return move(fresh, dir, aside)
}

// move moves a bundle to dir. What was there is moved aside, and back if that fails.
func move(fresh, dir, aside string) error {
	err := os.Rename(dir, aside)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	there := err == nil
	if err := os.Rename(fresh, dir); err != nil {
		if there {
			err = errors.Join(err, os.Rename(aside, dir))
		}
		return err
	}
	return nil
}

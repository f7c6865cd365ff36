package registry

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// checkDestination returns an error unless a bundle can be pulled to dir. Either dir does not exist, or it holds a
// bundle and replace is set.
func checkDestination(dir string, replace bool) error {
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
		return fmt.Errorf("%s exists: choose another directory with -o, or replace what is there with --replace", dir)
	}
	if _, err := bundle.Digest(dir); err != nil {
		return fmt.Errorf("%s holds no bundle, so it is not replaced: choose another directory with -o", dir)
	}
	return nil
}

// place moves a downloaded bundle from its temporary directory (fresh) to dir, atomically if possible. The previous
// contents of dir end up in the temporary directory after an atomic swap, and otherwise at the backup path (aside).
func place(fresh, dir, aside string) error {
	if exchange(fresh, dir) {
		return nil
	}
	return move(fresh, dir, aside)
}

// move replaces dir with a downloaded directory (fresh) in two renames. The first moves the old dir to a backup
// path (aside). If the second rename fails, move restores dir.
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

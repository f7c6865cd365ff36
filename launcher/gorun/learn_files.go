//go:build !train

package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher/words"
)

// bytesOfRank is how much of a table's files is worth a rank: with less, ranks mostly wait for each other.
const bytesOfRank = 2 << 20

// unknownSize is that of files in a store.
const unknownSize = -1

// sizeOf adds up the bytes of files, folders and patterns, and refuses those that aren't there.
func sizeOf(paths []string) (bytes int64, err error) {
	stored := false
	for _, path := range paths {
		if err := location.CheckStore(path); err != nil {
			return 0, err
		}
		if store.IsAddress(path) {
			stored = true
			continue
		}
		found := []string{location.Path(path)}
		if _, missing := os.Stat(found[0]); missing != nil {
			if found, _ = filepath.Glob(found[0]); len(found) == 0 { // a bad pattern finds none
				return 0, fmt.Errorf("%s: %w", path, words.Reason(missing))
			}
		}
		for _, one := range found {
			bytes += bytesBelow(one)
		}
	}
	if stored {
		return unknownSize, nil
	}
	return bytes, nil
}

// bytesBelow leaves out what can't be read: ranks say what is wrong with it.
func bytesBelow(path string) (bytes int64) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	_ = filepath.WalkDir(path, func(file string, _ fs.DirEntry, _ error) error {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// ranksFor is how many ranks a table of so many bytes is worth, from least to most.
func ranksFor(bytes int64, least, most int) int {
	if bytes != unknownSize {
		most = int(min(int64(most), bytes/bytesOfRank))
	}
	return max(most, least, 1)
}

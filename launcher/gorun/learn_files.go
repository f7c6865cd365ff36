//go:build !train

package main

import (
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/internal/tablefile"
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
		files, _, err := tablefile.List(path)
		if err != nil {
			return 0, err
		}
		for _, f := range files {
			bytes += f.Info.Size()
		}
	}
	if stored {
		return unknownSize, nil
	}
	return bytes, nil
}

// ranksFor is how many ranks a table of so many bytes is worth, from least to most.
func ranksFor(bytes int64, least, most int) int {
	if bytes != unknownSize {
		most = int(min(int64(most), bytes/bytesOfRank))
	}
	return max(most, least, 1)
}

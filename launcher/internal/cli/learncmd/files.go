package learncmd

import (
	"cmp"

	"github.com/gorun-ml/gorun/internal/formats/tablefile"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// bytesPerRank is the number of input bytes for which gorun learn starts one rank by default. With less data, ranks
// mostly wait for each other.
const bytesPerRank = 2 << 20

// unknownSize is the size that sizeOf returns if any of the files is in an object store.
const unknownSize = -1

// sizeOf returns the total size of the given files, directories and patterns. It fails if any does not exist.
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

// mostRanks returns the number of ranks that gives each of their threads a core. threads and limit are the values of
// --threads and --max-np, or 0.
func mostRanks(cores, threads, limit int) int {
	return min(max(cores/max(threads, 1), 1), cmp.Or(limit, cores))
}

// ranksFor returns a suitable number of ranks for a table of the given size, between least and most.
func ranksFor(bytes int64, least, most int) int {
	if bytes != unknownSize {
		most = int(min(int64(most), bytes/bytesPerRank))
	}
	return max(most, least, 1)
}

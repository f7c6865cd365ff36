package trees

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
)

// snapshots periodically saves the current scores of a rank's rows to files in the host's cache. Recovery from a
// failure or resize then need not run all rows through all trees again. The files are only an optimization:
// recovery without them is slower but gives the same result.
type snapshots struct {
	folder, prefix string // snapshots are disabled if folder is empty
	every          int    // interval in rounds
	last           snapshot
}

// snapshot holds the metadata encoded in a snapshot's file name.
type snapshot struct {
	rounds, first, end int    // boosting rounds covered, and the row range [first, end)
	stamp, checksum    uint32 // checksums of the history and of the file
}

const snapshotName = "%d-%d-%d-%x-%x"

func (s *snapshots) path(f snapshot) string {
	return filepath.Join(s.folder, s.prefix+fmt.Sprintf(snapshotName, f.rounds, f.first, f.end, f.stamp, f.checksum))
}

// list returns the score snapshots that any rank on this host has saved, newest first.
func (s *snapshots) list() (files []snapshot) {
	entries, _ := os.ReadDir(s.folder)
	for _, e := range entries {
		if name, ok := strings.CutPrefix(e.Name(), s.prefix); ok {
			var f snapshot
			if _, err := fmt.Sscanf(name, snapshotName, &f.rounds, &f.first, &f.end, &f.stamp, &f.checksum); err == nil {
				files = append(files, f)
			}
		}
	}
	slices.SortFunc(files, func(a, b snapshot) int { return b.rounds - a.rounds })
	return files
}

// save writes the scores of r to a snapshot file if one is due in this round. The scores must include every round
// of h.
func (s *snapshots) save(r *rows, h *history) {
	rounds := len(h.rounds)
	if s.folder == "" || len(r.blocks) == 0 || rounds == 0 || rounds%s.every != 0 {
		return
	}
	bytes, last := kernels.Of(r.scores).Bytes, &r.blocks[len(r.blocks)-1]
	f := snapshot{rounds, r.blocks[0].First, last.First + last.Rows, h.rounds[rounds-1].stamp, crc32.ChecksumIEEE(bytes)}
	if os.WriteFile(s.path(f), bytes, 0o600) != nil { // readers detect a partial file by its checksum
		os.Remove(s.path(f))
		return
	}
	// Every rank has had the chance to write the previous snapshot, so older ones are obsolete.
	os.Remove(s.path(s.last))
	s.drop(s.last.rounds)
	s.last = f
}

// drop removes the snapshot files on this host that cover fewer than the given number of boosting rounds.
func (s *snapshots) drop(rounds int) {
	for _, f := range s.list() {
		if f.rounds < rounds {
			os.Remove(s.path(f))
		}
	}
}

// load restores each block's scores from the newest valid snapshot on this host. It returns, per block, the number
// of boosting rounds that the restored scores cover.
func (s *snapshots) load(r *rows, h *history) []int {
	rounds, outputs := make([]int, len(r.blocks)), len(h.base)
	for _, f := range s.list() {
		if f.rounds < 1 || f.rounds > len(h.rounds) || f.stamp != h.rounds[f.rounds-1].stamp {
			continue
		}
		var bytes []byte
		for i := range r.blocks {
			b := &r.blocks[i]
			if rounds[i] > 0 || b.First < f.first || b.First+b.Rows > f.end {
				continue
			}
			if bytes == nil {
				if bytes, _ = os.ReadFile(s.path(f)); len(bytes) != 4*outputs*(f.end-f.first) || crc32.ChecksumIEEE(bytes) != f.checksum {
					break
				}
			}
			copy(kernels.Of(b.scores).Bytes, bytes[4*outputs*(b.First-f.first):])
			rounds[i] = f.rounds
		}
	}
	return rounds
}

// replay brings the rows' scores up to date by applying the trees of h that they don't include yet. rounds gives
// the number of rounds that each block's scores already cover.
func (r *rows) replay(t executor, rounds []int, h *history) error {
	byStretch := make([][]int, len(r.stretches))
	for i, s := range r.stretches {
		byStretch[i], rounds = rounds[:len(s.blocks)], rounds[len(s.blocks):]
	}
	return t.each(len(r.stretches), func(i, _ int) {
		s, rounds := &r.stretches[i], byStretch[i]
		for first, end := 0, 0; first < len(rounds); first = end {
			for end < len(rounds) && rounds[end] == rounds[first] {
				end++
			}
			for _, l := range h.rounds[rounds[first]:] {
				r.apply(s, span{s.blocks[first].begin, s.blocks[end-1].end}, l.trees)
			}
		}
	})
}

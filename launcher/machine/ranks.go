package machine

import (
	"fmt"

	"github.com/gorun-ml/gorun/launcher/words"
)

// Limits holds the resources that limit the number of ranks on a machine.
type Limits struct {
	Cores     int
	memory    uint64 // bytes; 0 if unknown
	processes uint64 // processes that this user may start; 0 for no limit
	Files     uint64 // files that this process may open; 0 for no limit
}

const (
	RanksPerCore   = 64       // more ranks per core are probably a mistake
	bytesPerRank   = 16 << 20 // minimum memory per rank
	threadsPerRank = 8        // RLIMIT_NPROC counts threads
	filesPerRank   = 6        // two pipes, a process handle, a broker connection and some slack
	filesReserved  = 64
)

// CheckRanks returns an error if the machine cannot support np ranks. The error names the tightest limit.
func CheckRanks(np int, oversubscribe bool, m Limits) error {
	type bound struct {
		ranks  uint64
		why    string
		remedy string
	}
	var bounds []bound
	if !oversubscribe {
		why := fmt.Sprintf("%d for each of its %s", RanksPerCore, words.Plural(m.Cores, "core"))
		bounds = append(bounds, bound{uint64(m.Cores * RanksPerCore), why, ", or pass --oversubscribe"})
	}
	if m.processes > 0 {
		why := fmt.Sprintf("ulimit -u is %d and a rank has about %d threads", m.processes, threadsPerRank)
		bounds = append(bounds, bound{m.processes / threadsPerRank, why, ", or raise ulimit -u"})
	}
	if m.Files > 0 {
		why := fmt.Sprintf("ulimit -n is %d and a rank takes %d files", m.Files, filesPerRank)
		bounds = append(bounds, bound{(max(m.Files, filesReserved) - filesReserved) / filesPerRank, why, ", or raise ulimit -n"})
	}
	if m.memory > 0 {
		bounds = append(bounds, bound{m.memory / bytesPerRank, fmt.Sprintf("%d MiB of memory, at least %d per rank", m.memory>>20, bytesPerRank>>20), ""})
	}
	if len(bounds) == 0 {
		return nil
	}
	least := bounds[0]
	for _, b := range bounds[1:] {
		if b.ranks < least.ranks {
			least = b
		}
	}
	if uint64(np) <= least.ranks {
		return nil
	}
	return words.Refuse("-np %d: this machine supports at most %d ranks (%s): lower -np%s", np, least.ranks, least.why, least.remedy)
}

// Package ranks provides helpers that all learners use: running tasks on a rank's threads, and all-gathering
// variable-length messages.
package ranks

import (
	"github.com/gorun-ml/gorun/internal/sys/tasks"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// Each calls f for n tasks, on up to the given number of this rank's threads. It stops early with an error when a
// rank is lost, so that recovery does not wait for useless work. It is not collective.
func Each(s *worker.Session, n, threads int, f func(task, thread int)) error {
	return tasks.Run(n, threads, f, func() error { return s.AllSum() }) // an empty sum only checks whether the generation has ended
}

// Gather all-gathers a variable-length message from each rank and returns the messages, indexed by rank. It is
// collective.
func Gather(s *worker.Session, mine []byte) ([][]byte, error) {
	lengths := make([]int64, s.Size())
	lengths[s.Rank()] = int64(len(mine))
	if err := s.AllSum(kernels.Of(lengths)); err != nil {
		return nil, err
	}
	counts, total := make([]int, len(lengths)), 0
	for rank, n := range lengths {
		counts[rank], total = int(n), total+int(n)
	}
	whole, all := make([]byte, total), make([][]byte, len(counts))
	if total == 0 {
		return all, nil
	}
	s.Waiting(true)
	defer s.Waiting(false)
	err := s.Comm().AllGatherV(kernels.Of(whole), counts, kernels.Of(mine))
	for rank, n := range counts {
		all[rank], whole = whole[:n], whole[n:]
	}
	return all, err
}

// Package memory refuses work that does not fit in a rank's memory, before the rank crashes or is killed.
package memory

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// A Need describes memory that a rank is about to allocate, for Check to compare with the rank's memory budget.
type Need struct {
	What   string // describes the work; used as the subject of the error message
	Bytes  int64
	Later  int64  // estimate of later allocations; included in the message but not in the check
	Advice string // how to reduce memory use
}

// Check returns the same error on all ranks if any rank lacks the memory. Otherwise it returns the smallest amount
// of spare memory on any rank. It is collective.
func Check(s *worker.Session, need Need) (spare int64, err error) {
	host, _ := os.Hostname() // ranks without a name count as one host
	hosts, err := ranks.Gather(s, []byte(host))
	if err != nil {
		return 0, err
	}
	local := 0
	for _, other := range hosts {
		if string(other) == host {
			local++
		}
	}
	budget, limit := ram.Budget(local)
	used := heap()
	if need.Bytes > budget-used {
		runtime.GC()
		used = heap()
	}
	spares := make([]int64, s.Size())
	spares[s.Rank()] = budget - used - need.Bytes
	var message []byte
	if spares[s.Rank()] < 0 {
		message = fmt.Appendf(nil, "out of memory: %s needs about %v per rank, and %s leaves %v: %s",
			need.What, ram.Bytes(used+need.Bytes+need.Later), limit, ram.Bytes(budget), need.Advice)
	}
	if err := s.AllSum(kernels.Of(spares)); err != nil {
		return 0, err
	}
	messages, err := ranks.Gather(s, message)
	if err != nil {
		return 0, err
	}
	spare = spares[0]
	for rank, message := range messages {
		if len(message) > 0 {
			return 0, worker.BadInput(errors.New(string(message)))
		}
		spare = min(spare, spares[rank])
	}
	return spare, nil
}

func heap() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

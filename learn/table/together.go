package table

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

const (
	syncInterval = 50 * time.Millisecond // interval at which busy ranks synchronize and detect a lost rank
	logInterval  = 3 * time.Second
)

// together runs do on this rank's items in [first, end), giving each thread a consecutive range. Meanwhile the
// ranks synchronize periodically, to report progress and show that none is stalled. It is collective.
//
// All ranks return the error of the lowest failed item, marked as bad input. The first error in a file is therefore
// reported regardless of how the file was divided.
func together(s *worker.Session, what string, first, end, threads int, do func(thread, item int) error) error {
	var (
		workers    sync.WaitGroup
		done, busy atomic.Int64
		before     atomic.Int64 // items from this index on can be skipped
		moved      = make(chan struct{}, 1)
		mu         sync.Mutex
		failed     int64 // the item, from 1
		failure    error
	)
	before.Store(math.MaxInt64)
	defer workers.Wait()
	defer before.Store(0)
	wake := func() {
		select {
		case moved <- struct{}{}:
		default:
		}
	}
	n := end - first
	threads = min(threads, n)
	busy.Store(int64(threads))
	for thread := range threads {
		workers.Go(func() {
			defer wake()
			defer busy.Add(-1)
			for item := first + n*thread/threads; item < first+n*(thread+1)/threads && int64(item) < before.Load(); item++ {
				if err := do(thread, item); err != nil {
					mu.Lock()
					defer mu.Unlock()
					if failure == nil || int64(item) < failed {
						failed, failure = int64(item)+1, err
					}
					return
				}
				done.Add(1)
				wake()
			}
		})
	}

	for said := time.Now(); ; {
		for met := time.Now(); busy.Load() > 0 && time.Since(met) < syncInterval; {
			<-moved
		}
		all := make([]int64, 3+s.Size())
		all[0], all[1], all[2] = busy.Load(), done.Load(), int64(n)
		mu.Lock()
		all[3+s.Rank()] = failed
		mu.Unlock()
		if err := s.AllSum(kernels.Of(all)); err != nil {
			return err
		}
		culprit := -1
		for rank, item := range all[3:] {
			if item > 0 && (culprit < 0 || item < all[3+culprit]) {
				culprit = rank
				before.Store(item)
			}
		}
		switch {
		case all[0] == 0 && culprit < 0:
			return nil
		case all[0] == 0:
			return broadcastError(s, culprit, failure)
		case time.Since(said) >= logInterval:
			s.Log("%s: %d %%", what, 100*all[1]/all[2])
			said = time.Now()
		}
	}
}

// everywhere runs do on every rank. It is meant for long operations that report no progress, such as downloads. All
// ranks return the error of the first rank that failed. It is collective.
func everywhere(s *worker.Session, do func() error) error {
	var beats sync.WaitGroup
	done := make(chan struct{})
	beats.Go(func() {
		tick := time.NewTicker(10 * syncInterval)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
				s.Waiting(false)
			}
		}
	})
	err := do()
	close(done)
	beats.Wait()
	return together(s, "waiting for other ranks", 0, 1, 1, func(_, _ int) error { return err })
}

// portion returns a rank's range of n items.
func portion(rank, size, n int) (first, end int) { return n * rank / size, n * (rank + 1) / size }

// broadcastError broadcasts one rank's error and returns it on all ranks.
func broadcastError(s *worker.Session, rank int, failure error) error {
	var message []byte
	if s.Rank() == rank {
		message = []byte(failure.Error())
	}
	all, err := ranks.Gather(s, message)
	if err != nil {
		return err
	}
	return worker.BadInput(errors.New(string(all[rank])))
}

// extremes replaces least with its elementwise minimum over all ranks, and greatest with its elementwise maximum.
// It is collective.
func extremes(s *worker.Session, least, greatest kernels.Vector) error {
	if len(least.Bytes) == 0 {
		return nil
	}
	s.Waiting(true)
	defer s.Waiting(false)
	if err := s.Comm().AllReduce(least, kernels.Min); err != nil {
		return err
	}
	return s.Comm().AllReduce(greatest, kernels.Max)
}

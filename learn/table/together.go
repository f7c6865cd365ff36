package table

import (
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

const (
	meetEvery = 50 * time.Millisecond // ranks that work learn so soon of one that is lost
	sayEvery  = 3 * time.Second
)

func threads() int { return runtime.GOMAXPROCS(0) }

// together has each rank do its own items, from first to before end. Each thread does consecutive ones.
// Meanwhile the ranks meet, which shows their progress, and that none hangs. It is collective.
//
// All ranks return the error of the lowest item that fails, as bad input. So a file's first fault is named,
// however the file is divided.
func together(s *worker.Session, what string, first, end, threads int, do func(thread, item int) error) error {
	var (
		workers    sync.WaitGroup
		done, busy atomic.Int64
		before     atomic.Int64 // later items are of no use any more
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
		for met := time.Now(); busy.Load() > 0 && time.Since(met) < meetEvery; {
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
			return blame(s, culprit, failure)
		case time.Since(said) >= sayEvery:
			s.Log("%s: %d %%", what, 100*all[1]/all[2])
			said = time.Now()
		}
	}
}

// everywhere has each rank do something that may take long without any progress to show, such as a
// download. All ranks return the first one's error. It is collective.
func everywhere(s *worker.Session, do func() error) error {
	var beats sync.WaitGroup
	done := make(chan struct{})
	beats.Go(func() {
		tick := time.NewTicker(10 * meetEvery)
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

// portion is this rank's part of n items.
func portion(rank, size, n int) (first, end int) { return n * rank / size, n * (rank + 1) / size }

// blame returns one rank's error on all.
func blame(s *worker.Session, rank int, failure error) error {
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

// extremes leaves the least of all ranks' numbers in one vector, and the greatest in the other.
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

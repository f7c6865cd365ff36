package trees

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/worker"
)

// team is the ranks of a session and the threads of this one.
type team struct {
	*worker.Session
	threads int
}

func newTeam(s *worker.Session) team { return team{s, runtime.GOMAXPROCS(0)} }

// each calls f for n tasks, on this rank's threads. It gives up when a rank is lost, so that
// the next generation doesn't wait for work that is of no use.
func (t team) each(n int, f func(task, thread int)) error {
	var next atomic.Int64
	work := func(thread int) bool {
		task := int(next.Add(1) - 1)
		if task < n {
			f(task, thread)
		}
		return task < n
	}
	var others sync.WaitGroup
	defer others.Wait()
	for thread := 1; thread < min(t.threads, n); thread++ {
		others.Go(func() {
			for work(thread) {
			}
		})
	}
	for work(0) {
		if err := t.AllSum(); err != nil { // of no vectors: it only looks whether the generation has ended
			next.Store(int64(n))
			return err
		}
	}
	return nil
}

// waitIn runs a collective, during which this rank isn't taken for one that hangs.
func (t team) waitIn(collective func() error) error {
	t.Waiting(true)
	defer t.Waiting(false)
	return collective()
}

package trees

import (
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// executor runs work on a session's ranks and this rank's threads.
type executor struct {
	*worker.Session
	threads int
}

func newExecutor(s *worker.Session) executor { return executor{s, parallel.Threads()} }

// each calls f for n tasks, in parallel on this rank's threads. It stops early with an error if a rank is lost.
func (t executor) each(n int, f func(task, thread int)) error {
	return ranks.Each(t.Session, n, t.threads, f)
}

// waitIn runs a collective with the rank marked as waiting, so that it is not considered stalled.
func (t executor) waitIn(collective func() error) error {
	t.Waiting(true)
	defer t.Waiting(false)
	return collective()
}

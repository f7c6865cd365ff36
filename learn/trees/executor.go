package trees

import (
	"runtime"

	"github.com/gorun-ml/gorun/learn/internal/ranks"
	"github.com/gorun-ml/gorun/worker"
)

// team is the ranks of a session and the threads of this one.
type team struct {
	*worker.Session
	threads int
}

func newTeam(s *worker.Session) team { return team{s, runtime.GOMAXPROCS(0)} }

// each calls f for n tasks, on this rank's threads, unless a rank is lost.
func (t team) each(n int, f func(task, thread int)) error {
	return ranks.Each(t.Session, n, t.threads, f)
}

// waitIn runs a collective, during which this rank isn't taken for one that hangs.
func (t team) waitIn(collective func() error) error {
	t.Waiting(true)
	defer t.Waiting(false)
	return collective()
}

// Package rank (implementation detail) lets a program in another language act as a rank of a gorun job.
//
// A job runs as a series of generations, which are periods with fixed membership. worker.Run calls a training
// function once per generation. In this package, that function only hands its worker.Session to the other program's
// thread, and waits until that thread is done with it:
//
//	program   Start ─ Next ─ Do, EndStep, … ─ Leave ─ Next ─ …
//	worker    join ───┘ (waits)               └─ rejoin ┘
package rank

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker"
)

// A Rank is this process's membership in its job. A single thread must call Next and Leave alternately.
type Rank struct {
	// Stop makes all ranks stop training after the current step.
	Stop func()

	begun   chan *Generation
	results chan error
	ended   chan struct{} // closed when end is set
	end     End
	current atomic.Pointer[Generation]
	state   state
}

// A Place is a rank's position in the job, overall and on its host, during one generation (a period with fixed
// membership).
type Place struct {
	Generation uint64 `json:"generation"`
	Rank       int    `json:"rank"`
	Size       int    `json:"size"`
	LocalRank  int    `json:"local_rank"`
	LocalSize  int    `json:"local_size"`
	// CrossRank and CrossSize are as in Horovod. CrossSize is the number of hosts that have a process with this
	// local rank, and CrossRank is this host's index among them.
	CrossRank   int  `json:"cross_rank"`
	CrossSize   int  `json:"cross_size"`
	Homogeneous bool `json:"homogeneous"` // all hosts have the same number of ranks
	Source      int  `json:"source"`      // the rank whose state all ranks copy
	Late        bool `json:"late"`        // other ranks have already trained, and this process has no state yet
}

// An End describes how a rank's participation in the job ended.
type End struct {
	Status int    `json:"status"`
	Error  string `json:"error"` // "" if there is no error, or if the launcher reports it
}

// News is the result of [Rank.Next]. Place is set if a new generation has begun, and End if the job is over for
// this rank. Neither is set if Next timed out.
type News struct {
	Place    *Place   `json:"place,omitempty"`
	Restored []Stored `json:"restored,omitempty"` // tensors of a checkpoint; valid until Hold
	End      *End     `json:"end,omitempty"`
}

// Start begins to join the gorun job that the environment specifies, and returns without waiting. Call [Rank.Next]
// to wait until the rank has joined.
func Start() *Rank {
	stop := make(chan struct{})
	r := &Rank{Stop: sync.OnceFunc(func() { close(stop) }), begun: make(chan *Generation), results: make(chan error), ended: make(chan struct{})}
	go func() { // joined by Next
		defer close(r.ended)
		status, err := worker.Embed(stop, func(ctx context.Context) error {
			return worker.Run(ctx, &worker.State{Foreign: &r.state}, func(ctx context.Context, s *worker.Session) error {
				r.begun <- &Generation{ctx: ctx, session: s, state: &r.state}
				return <-r.results
			})
		})
		r.end.Status = status
		if err != nil {
			r.end.Error = err.Error()
		}
	}()
	return r
}

// Next waits for the next generation or for the end of the job. It returns within the given timeout, so that the
// program can handle signals.
func (r *Rank) Next(patience time.Duration) News {
	select {
	case g := <-r.begun:
		r.current.Store(g)
		s := g.session
		p := placeOf(s.Comm().World().ByHost(), s.Rank())
		source, held := s.Source()
		p.Generation, p.Source, p.Late = s.Generation(), source, held && !r.state.held
		return News{Place: &p, Restored: r.state.restored}
	case <-r.ended:
		return News{End: &r.end}
	case <-time.After(patience):
		return News{}
	}
}

// placeOf computes a rank's Place from the list of ranks on each host.
func placeOf(hosts [][]int, rank int) Place {
	own := slices.IndexFunc(hosts, func(ranks []int) bool { return slices.Contains(ranks, rank) })
	p := Place{Rank: rank, LocalRank: slices.Index(hosts[own], rank), LocalSize: len(hosts[own]), Homogeneous: true}
	for h, ranks := range hosts {
		p.Size += len(ranks)
		p.Homogeneous = p.Homogeneous && len(ranks) == p.LocalSize
		if h == own {
			p.CrossRank = p.CrossSize
		}
		if len(ranks) > p.LocalRank {
			p.CrossSize++
		}
	}
	return p
}

// Generation returns this rank's handle on the job's current generation (a period with fixed membership), which is
// the one that [Rank.Next] most recently started.
func (r *Rank) Generation() *Generation { return r.current.Load() }

// A Reason states why a program calls [Rank.Leave] to stop working with the current set of ranks, for example
// because training has finished or a rank was lost.
type Reason int

// The reasons that a program passes to [Rank.Leave]. Unless the reason is Finished or Interrupted, collective
// operations may still be in progress.
const (
	Finished    Reason = iota // the program completed
	Interrupted               // an operation failed, or the job's membership is changing
	Failed                    // the program raised an error
	Disagreed                 // the ranks called different operations
	Misused                   // a usage error that would recur after a restart
	Raised                    // the script raised an exception, which ends the job without restarts
	RolledBack                // on all ranks: private state was lost, and the job must resume from its checkpoint
)

// Leave ends the program's participation in the current generation (a period with fixed membership). text describes
// the error, if any. Call [Rank.Next] afterwards to learn whether the job continues.
func (r *Rank) Leave(why Reason, text string) {
	g := r.Generation()
	var err error
	switch why {
	case Finished:
		err = g.closeGroups()
	case Interrupted:
		err = cmp.Or(g.Err(), g.Check(), g.closeGroups(), fmt.Errorf("%w: %s", transport.ErrLost, text))
	case Disagreed:
		err = Disagreement(text)
	case Misused:
		err = worker.BadInput(errors.New(text))
	case Raised:
		err = control.Raised(text)
	case RolledBack:
		r.state.hold(0, nil)
		err = cmp.Or(g.closeGroups(), error(control.StateLost(text)))
	default:
		err = errors.New(text)
	}
	r.state.release()
	r.results <- err
}

// Package rank makes a process of another language a rank of a gorun job.
//
// worker.Run calls a function once a generation. Here that function only hands its session over, and
// waits until the program's own thread is done with it:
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
	"github.com/gorun-ml/gorun/worker"
)

// Rank is this process in its job. Next and Leave are called in turn, by one thread.
type Rank struct {
	// Stop has training end after the step under way, on all ranks.
	Stop func()

	begun    chan *Generation
	verdicts chan error
	ended    chan struct{} // closed when end is set
	end      End
	current  atomic.Pointer[Generation]
	state    state
}

// Place is where a rank stands in a generation.
type Place struct {
	Generation uint64 `json:"generation"`
	Rank       int    `json:"rank"`
	Size       int    `json:"size"`
	LocalRank  int    `json:"local_rank"`
	LocalSize  int    `json:"local_size"`
	// CrossRank and CrossSize count among the hosts that have a rank with this local rank.
	CrossRank   int  `json:"cross_rank"`
	CrossSize   int  `json:"cross_size"`
	Homogeneous bool `json:"homogeneous"` // all hosts have as many ranks
	Source      int  `json:"source"`      // the rank whose state all take
	Late        bool `json:"late"`        // others have trained, and this process has no state yet
}

// End is how a rank's part in the job has ended.
type End struct {
	Status int    `json:"status"`
	Error  string `json:"error"` // "" where there is none, or the launcher shows it
}

// News is what Next has waited for: one of Place and End, or neither yet.
type News struct {
	Place    *Place   `json:"place,omitempty"`
	Restored []Stored `json:"restored,omitempty"` // a checkpoint, which stays in memory until Hold
	End      *End     `json:"end,omitempty"`
}

// Start begins to join the job that the environment names.
func Start() *Rank {
	stop := make(chan struct{})
	r := &Rank{Stop: sync.OnceFunc(func() { close(stop) }), begun: make(chan *Generation), verdicts: make(chan error), ended: make(chan struct{})}
	go func() { // joined by Next
		defer close(r.ended)
		status, err := worker.Embed(stop, func(ctx context.Context) error {
			return worker.Run(ctx, &worker.State{Foreign: &r.state}, func(ctx context.Context, s *worker.Session) error {
				r.begun <- &Generation{ctx: ctx, session: s, state: &r.state}
				return <-r.verdicts
			})
		})
		r.end.Status = status
		if err != nil {
			r.end.Error = err.Error()
		}
	}()
	return r
}

// Next waits for the next generation, or for the end. It returns within patience, so that the program
// can handle signals.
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

// placeOf finds a rank among the ranks of each host.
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

// Generation is the one that Next has returned last.
func (r *Rank) Generation() *Generation { return r.current.Load() }

// Reason is why a program leaves a generation.
type Reason int

// The reasons. Operations may still be under way with all but the first two.
const (
	Finished    Reason = iota // it is done
	Interrupted               // an operation has failed, or the job changes
	Failed                    // by an error of its own
	Disagreed                 // with other ranks
	Misused                   // by a mistake that it would make again
)

// Leave ends the program's part in the generation. text says what has gone wrong.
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
	default:
		err = errors.New(text)
	}
	r.state.release()
	r.verdicts <- err
}

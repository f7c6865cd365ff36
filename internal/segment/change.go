// Package segment is memory that the processes of a host change together, and that none of them tears by dying.
//
// A Change is decided in one atomic word, and then done in pieces. Each writer has a share of them, a stamp, and
// room for a copy of one piece:
//
//	copy what piece i changes ─► stamp "i is begun" ─► run it ─► stamp "i is done"
//
// Whoever knows the same Change can go on from a dead writer's stamp: it puts the copy back, and runs the rest.
// A writer that is only stopped would go on when it wakes up, so Fence ends it first.
package segment

import (
	"errors"
	"sync/atomic"
)

// Limits of a Change.
const (
	MostWriters = 256
	MostNumbers = 3 * 4096 // that a piece changes
	Phases      = 2
)

// ErrFenced means that a later generation has taken the segment over.
var ErrFenced = errors.New("a later generation has the shared state")

// Work is a change of a segment in pieces. No piece reads or writes what another one writes. All processes
// have the same pieces.
type Work interface {
	Pieces() int
	// Changes is the memory that has to be put back before a piece runs again.
	Changes(piece int) [3][]float32
	// Run does a piece.
	Run(piece int)
}

// Change is what happens to a segment wholly or not at all.
type Change struct {
	Generation, Turn uint64 // turns count from 1 in each generation
	Writers          int
	// Work is done in phases, each after all writers have completed the one before. One may be nil.
	Work [Phases]Work
}

// serial grows from change to change, and is even.
func (c *Change) serial() uint64 { return c.Generation<<40 | c.Turn<<1 }

// ledger is what a segment says about itself. It lies behind the data.
type ledger struct {
	nonce      [2]int64
	generation atomic.Uint64 // the newest that has fenced the others
	decision   atomic.Uint64 // the serial of the last change, + 1 if it is committed
	_          [32]byte
	stamps     [MostWriters]stamps
	copies     [MostWriters][MostNumbers]float32
}

// stamps are a writer's, in a cache line of their own.
type stamps struct {
	of [Phases]struct {
		serial   atomic.Uint64
		progress atomic.Uint64 // twice the pieces that are done, + 1 while the next is begun
	}
	_ [64 - 16*Phases]byte
}

// Decide proposes to commit a change, or to abort it, and reports whether it is committed. The first proposal
// wins. Commit only once all writers know the change, and have completed the one before.
func (s *Segment) Decide(c *Change, commit bool) (committed bool) {
	serial, proposal := c.serial(), c.serial()
	if commit {
		proposal++
	}
	for {
		was := s.ledger.decision.Load()
		if was >= serial {
			return was == serial+1
		}
		if s.ledger.decision.CompareAndSwap(was, proposal) {
			return commit
		}
	}
}

// Write does what is left of a writer's share in a phase of a committed change. No other process of this
// generation works on that share meanwhile.
func (s *Segment) Write(c *Change, phase, writer int) (err error) {
	work := c.Work[phase]
	if work == nil || writer >= c.Writers {
		return nil
	}
	if err := s.hold(true); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.hold(false)) }()
	if s.ledger.generation.Load() != s.generation { // after the lock, which Fence looks for after its store
		return ErrFenced
	}
	stamp, saved := &s.ledger.stamps[writer].of[phase], s.ledger.copies[writer][:]
	if stamp.serial.Load() != c.serial() {
		stamp.progress.Store(0)
		stamp.serial.Store(c.serial())
	}
	pieces := work.Pieces()
	first, end := pieces*writer/c.Writers, pieces*(writer+1)/c.Writers
	progress := stamp.progress.Load()
	for piece := first + int(progress/2); piece < end; piece++ {
		switch {
		case progress%2 == 1:
			restore(work.Changes(piece), saved)
		case c.Writers > 1: // the segment goes with a writer that is alone
			save(saved, work.Changes(piece))
			stamp.progress.Store(progress + 1)
		}
		work.Run(piece)
		progress = progress&^1 + 2
		stamp.progress.Store(progress)
	}
	return nil
}

// Finish does all that the writers of a committed change have left. It follows Fence.
func (s *Segment) Finish(c *Change) error {
	for phase := range Phases {
		for writer := range c.Writers {
			if err := s.Write(c, phase, writer); err != nil {
				return err
			}
		}
	}
	return nil
}

func save(to []float32, arrays [3][]float32) {
	for _, x := range arrays {
		to = to[copy(to[:len(x)], x):]
	}
}

func restore(arrays [3][]float32, from []float32) {
	for _, x := range arrays {
		from = from[copy(x, from):]
	}
}

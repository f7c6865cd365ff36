// Package segment provides shared memory that the processes of a host update together. Updates are atomic even if a
// process dies in the middle of one.
//
// A [Change] is committed by one atomic write, and then applied in pieces. Each writer has a share of the pieces, a
// progress stamp, and an undo buffer for one piece:
//
//	save what piece i changes ─► stamp "i started" ─► run piece i ─► stamp "i done"
//
// Any process that knows the same Change can resume from a dead writer's stamp. It restores the undo buffer and
// runs the remaining pieces. A writer that is only suspended would continue when it resumes, so [Segment.Fence]
// kills it first.
package segment

import (
	"errors"
	"sync/atomic"
)

// Limits of a Change.
const (
	MostWriters = 256
	MostNumbers = 3 * 4096 // maximum number of elements that one piece changes
	Phases      = 2
)

// ErrFenced is returned by Write if a process of a later generation (a later membership of the job) has taken over
// the segment by calling Fence.
var ErrFenced = errors.New("a later generation has taken over the shared state")

// Work is an update of a segment, divided into pieces. A piece must not read or write memory that another piece
// writes. All processes must use the same pieces.
type Work interface {
	Pieces() int
	// Changes returns the memory that a piece modifies, which must be restored before the piece is run again.
	Changes(piece int) [3][]float32
	// Run applies one piece.
	Run(piece int)
}

// A Change is an all-or-nothing update of a shared-memory [Segment], which several writer processes apply together.
type Change struct {
	Generation, Turn uint64 // Turn numbers the changes of a generation, from 1
	Writers          int
	// Work holds the update to apply in each phase, or nil for an unused phase. A phase starts after all writers
	// have completed the previous one.
	Work [Phases]Work
}

// serial returns the change's ID in the segment's metadata: an even number that increases with every change.
func (c *Change) serial() uint64 { return c.Generation<<40 | c.Turn<<1 }

// ledger is the metadata of a segment. It is stored after the data.
type ledger struct {
	nonce      [2]int64
	generation atomic.Uint64 // newest generation that has called Fence
	decision   atomic.Uint64 // serial of the last change, plus 1 if it was committed
	_          [32]byte
	stamps     [MostWriters]stamps
	copies     [MostWriters][MostNumbers]float32
}

// stamps records the progress of one writer process through its pieces of a Change, for each phase. It is padded to
// fill a cache line.
type stamps struct {
	of [Phases]struct {
		serial   atomic.Uint64
		progress atomic.Uint64 // twice the number of completed pieces, plus 1 while the next is running
	}
	_ [64 - 16*Phases]byte
}

// Decide proposes to commit or abort a change, and reports whether the change is committed. The first proposal
// wins. Propose a commit only after all writers know the change and have completed the previous one.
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

// Write applies one writer's share of the pieces in one phase of the committed change c. It skips pieces that are
// already complete. No other process of this generation (the job's current membership) may work on that writer's
// pieces concurrently.
func (s *Segment) Write(c *Change, phase, writer int) (err error) {
	work := c.Work[phase]
	if work == nil || writer >= c.Writers {
		return nil
	}
	if err := s.hold(true); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.hold(false)) }()
	if s.ledger.generation.Load() != s.generation { // check after locking; Fence stores first and then looks for locks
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
		case c.Writers > 1: // a sole writer needs no undo, since the segment dies with it
			save(saved, work.Changes(piece))
			stamp.progress.Store(progress + 1)
		}
		work.Run(piece)
		progress = progress&^1 + 2
		stamp.progress.Store(progress)
	}
	return nil
}

// Finish completes a committed change whose writers were interrupted, by applying the remaining pieces of all of
// them. Call it after Fence.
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

package job

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// candidate is one process that the job has started, as the job sees it.
type candidate struct {
	member     string // unique in the job
	slot       int
	rank       int // in the newest generation that it is or was part of; its slot before
	host       string
	pid        int
	started    time.Time
	advice     string    // follows the cause if it ran out of memory
	restarts   int       // that the job had counted when it was started, forgiven ones included
	since      time.Time // of its last change of state
	registered bool
	record     rendezvous.Member // what it registered as
	generation uint64            // newest that it is part of
	fixed      bool              // its program can't go on with other ranks
	holds      bool              // the job's state, for all that is known
	shards     []control.Shard   // which part of it, if the ranks divide it
	stranded   uint64            // the generation in which it has lost its connections
	unsaved    bool              // it waits for an emergency generation before it exits
	finished   uint64            // the generation it has sent a finish record for
	summary    []string
	released   bool             // the job has become smaller, and needs it no more
	failure    *control.Failure // its own word on why it ends
	setup      *control.Setup   // what it ran on, in a benchmark
	step       int              // last reported
	exited     bool
	drained    bool
	end        Ending
	tail       Tail
	stalled    string    // why it is taken for hung
	silent     bool      // that is for missing heartbeats
	stalledIn  uint64    // and in which generation: it may be part of later ones until it has ended
	late       bool      // it has kept others waiting for long, which has been told
	awaited    bool      // the job has said that it waits for this rank's state
	awaitedAt  int       // steps done then
	killAt     time.Time // when it is killed, if it has not ended; zero for never
	slow       bool      // it works much longer than others, which has been told
	evicted    bool      // another is to take its place for that
	settles    time.Time // until when it isn't to be
	frozen     frozen    // in a gang
	remedy     string    // what is done about its death, told once its last words are known
}

func (c *candidate) alive() bool { return !c.exited }

// slot is one place in the launch: a sequence of candidates, one at a time.
type slot struct {
	site     int  // number of its host
	retired  bool // the job has become smaller: nothing is started here
	current  *candidate
	started  int       // candidates so far
	failures int       // candidates that had to be replaced
	startAt  time.Time // when to start the next one; zero for no plan to
}

// memberID names the n-th candidate of a slot, from 1.
func memberID(slot, n int) string { return fmt.Sprintf("%d.%d", slot, n) }

// longestPause is the most that a slot's next candidate is waited with.
const longestPause = 10 * time.Second

// backOff is how long to wait before a slot's next candidate is started. The first death
// costs nothing, a program that keeps dying doesn't keep the machine busy. Failures count
// from the last candidate that lived for longer than the longest pause.
func backOff(failures int) time.Duration {
	if failures <= 1 {
		return 0
	}
	return min(100*time.Millisecond<<min(failures-2, 7), longestPause)
}

// state is what a sighting says of the candidate.
func (c *candidate) state() rendezvous.State {
	if c.exited || c.failure != nil {
		return rendezvous.Dead
	}
	return rendezvous.Registered
}

package job

import (
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A candidate is the job's state for one worker process that it has started, which may be a rank, a spare or a
// replacement. It becomes a rank when it is part of a generation (a period with fixed membership).
type candidate struct {
	member     string // ID, unique within the job
	slot       int
	rank       int // rank in its latest generation; initially its slot
	host       string
	pid        int
	fetching   bool // its agent is downloading the job's files
	launched   bool // its agent has reported whether it is warm
	warm       bool // it had imported its libraries before it was started
	started    time.Time
	advice     string    // appended to the cause if it ran out of memory
	restarts   int       // the job's restart count when it started, including forgiven restarts
	since      time.Time // time of its last state change
	registered bool
	record     rendezvous.Member // its registration
	generation uint64            // its latest generation
	fixed      bool              // its program can't handle membership changes
	holds      bool              // it is believed to hold the training state
	shards     []control.Shard   // the shards that it holds, if the state is sharded
	stranded   uint64            // the latest generation in which it lost its connections to its peers
	unsaved    bool              // it has unsaved steps, and waits for an emergency checkpoint before it exits
	finished   uint64            // the generation in which it reported that it had finished training
	done       uint64            // the latest final generation that it is a member of
	summary    []string
	released   bool             // it is no longer needed, because the job has shrunk
	failure    *control.Failure // the failure that it reported itself
	setup      *control.Setup   // its hardware and settings, in a benchmark
	step       int              // last reported step
	exited     bool
	drained    bool
	end        Ending
	tail       Tail
	stalled    string    // why it is considered stalled; "" if it isn't
	silent     bool      // the stall is due to missing heartbeats
	stalledIn  uint64    // generation of the stall; it may be in later ones until it exits
	warnings   int       // number of warnings that it keeps its peers waiting
	warned     time.Time // time of the last one
	replaces   bool      // it was started as a spare or replacement of ranks that keep their numbers
	awaited    bool      // the job has logged that it waits for this rank's state
	awaitedAt  int       // the job's step count at that time
	killAt     time.Time // when to kill it if it hasn't exited; zero for never
	slow       bool      // it has been reported as a straggler
	evicted    bool      // it is being replaced or moved
	settles    time.Time // it is not evicted before this time
	frozen     frozen    // whether one of its processes is stopped by a signal
	remedy     string    // what the job does about its death, such as "restarting it"; logged once its output is read
}

func (c *candidate) alive() bool { return !c.exited }

// A slot is a position for one worker process in the job. One process fills it at a time: when that process fails,
// its replacement takes over the same slot.
type slot struct {
	site     int  // index of its host
	retired  bool // the job has shrunk, and no candidate is started here
	current  *candidate
	started  int       // candidates so far
	failures int       // candidates that had to be replaced
	startAt  time.Time // when to start the next candidate; zero if none is scheduled
}

// memberID returns the member ID of the n-th process started in a slot, counting from 1. For example, "3.2" is the
// first replacement in slot 3.
func memberID(slot, n int) string { return fmt.Sprintf("%d.%d", slot, n) }

// longestPause is the maximum backoff before a failed worker process is restarted.
const longestPause = 10 * time.Second

// backOff returns the delay before restarting the worker process of a slot that has had the given number of
// failures. The first restart is immediate, and later ones back off exponentially so that a crash loop doesn't keep
// the machine busy. The failure count resets when a process lives longer than longestPause.
func backOff(failures int) time.Duration {
	if failures <= 1 {
		return 0
	}
	return retry.Backoff{First: 100 * time.Millisecond, Max: longestPause}.Delay(failures - 1)
}

// state returns the worker process's state for the rendezvous: Dead if it has exited or reported a failure, and
// otherwise Registered.
func (c *candidate) state() rendezvous.State {
	if c.exited || c.failure != nil {
		return rendezvous.Dead
	}
	return rendezvous.Registered
}

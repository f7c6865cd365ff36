// Package job (implementation detail) is the deterministic state machine that supervises a training job. It decides
// when to start and restart ranks, form a new generation, resize, drain a host, and end the job. A generation is a
// period with fixed membership.
//
// The caller passes each [Event] and the current time to [Job.Handle], and performs the returned [Act] values. The
// package reads no clock and touches no process, file or socket, so replicas that apply the same events make the
// same decisions. Events are named in the past tense, and actions in the imperative.
package job

import (
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// A phase is a stage in a job's lifecycle.
type phase uint8

const (
	training   phase = iota
	finishing        // every rank has finished, and the processes are exiting by themselves
	restarting       // a gang's remaining processes are being stopped before a restart
	stopping         // the verdict is known; processes are being stopped
	over
)

// A Job is the state machine of one training job, from the start of its first rank to its final result. It is not
// safe for concurrent use.
type Job struct {
	Rules
	Started             time.Time
	handled             time.Time // time of the last event
	reviews             reviews
	phase               phase
	slots               []slot
	members             map[string]*candidate   // by member ID, including dead ones
	gen                 rendezvous.Generation   // the newest committed generation
	since               time.Time               // when gen was committed
	held                bool                    // all of gen's ranks hold the training state
	earlier             []rendezvous.Generation // older generations that ranks may still be running in
	fenced              time.Time               // no generation is formed before this time, as unreachable ranks may still train
	isolatedUntil       time.Time               // ranks on lost hosts may wait for the launcher until then
	joined              time.Time               // when the first rank registered; zero if none has
	values, finalValues *control.Values         // from step reports, and from rank 0's finish record
	bundle              *control.Bundle         // from rank 0's finish record
	summaries           map[int][]string        // summaries of earlier training phases, by phase number
	throughput          float64                 // in samples per second; 0 if unknown
	cpuFallbacks        []string                // why ranks have trained on the CPU instead of a GPU
	leftOut             []string                // names whose last value was not finite

	counted time.Time // when the first rank of this gang attempt registered to report steps; zero if none has

	keeps     bool                // ranks keep their numbers; see kept.go
	sizeFixed bool                // the program depends on the number of ranks
	numbered  []rendezvous.Member // members of the newest generation that is not an emergency generation

	attempt    int      // a gang's attempt number, from 1
	gangHosts  []string // the host of each rank in that attempt
	launches   int      // ranks of that attempt whose agents have reported whether they are warm
	recovering bool     // no step has completed since the last restart

	lost          map[int]string // lost hosts, with the reason
	hostRecords   map[int]*hostRecord
	shut          map[string]time.Time // when each unused host was drained; an agent may still be starting there
	top           int                  // size that an elastic job grows to
	resized       bool                 // gorun resize has set top
	short         time.Time            // since when it has had too few slots; zero if it has enough
	restarts      int                  // restarts that count against the limit
	forgiven      int                  // restarts that no longer count
	restarted     time.Time            // time of the last restart
	restartSteps  int                  // step count at the last restart
	evictions     int
	steps         int
	epochs        int
	saves         saves
	stuckAt       int                    // step count when ranks first lost their connections to each other
	regroupWhy    string                 // why the ranks have asked for a new generation
	stuckFrom     uint64                 // generation in which ranks first lost their connections
	returned      time.Time              // when a silent host last answered again
	returnedIn    uint64                 // the generation at that time
	broken        map[link]*linkFailures // since brokenAt
	brokenAt      int                    // step count when broken was last cleared
	damaged       map[link]int           // corrupted frames per link
	repeated      sameStepFailures
	outage        outage
	cause         *Cause
	status        int
	suspect       *Cause // a rank that lost its peers, blamed unless another cause turns up
	suspectStatus int
	blameAt       time.Time
	follower      follower
	stopped       syscall.Signal
	asked         time.Time // when gorun itself last got a signal that counted; zero if it has not
	warned        bool      // the user was warned that another Ctrl-C loses the checkpoint
	deadline      time.Time // when a scheduler kills the job; zero if none does
	killAt        time.Time // when to kill the remaining processes; zero if not scheduled
	finishedAt    time.Time // when all ranks had finished; zero once the wait for them was announced
	giveUpAt      time.Time // when to stop waiting for killed processes

	acts []Act
}

// New returns a job with the given rules. Call Begin to start its ranks.
func New(r Rules, now time.Time) *Job {
	if len(r.Sites) == 0 {
		r.Sites, r.Placed, r.Capacity = []string{r.Host}, make([]int, r.NP), []int{0}
	}
	r.Sites, r.Capacity = slices.Clone(r.Sites), slices.Clone(r.Capacity) // hosts may join
	j := &Job{
		Rules: r, Started: now, top: r.MaxNP, attempt: 1,
		members: map[string]*candidate{}, lost: map[int]string{}, hostRecords: map[int]*hostRecord{}, shut: map[string]time.Time{},
		broken: map[link]*linkFailures{}, damaged: map[link]int{}, summaries: map[int][]string{},
	}
	for _, site := range r.Placed {
		j.slots = append(j.slots, slot{site: site})
	}
	if !j.mayBeGang() {
		j.addSpares()
	}
	return j
}

// Begin returns the actions that start the job's initial worker processes.
func (j *Job) Begin(now time.Time) []Act {
	j.startAll(now)
	j.reviews.deadline = j.nextTimer()
	return j.take()
}

func (j *Job) do(a Act) { j.acts = append(j.acts, a) }

func (j *Job) take() []Act {
	acts := j.acts
	j.acts = nil
	return acts
}

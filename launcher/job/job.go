// Package job is the deterministic state machine that supervises a training job. It decides when to start and
// restart ranks, form a new generation, resize, drain a host, and end the job. A generation is a period with fixed
// membership.
//
// The caller passes each [Event] and the current time to [Job.Handle], and performs the returned [Act] values. The
// package reads no clock and touches no process, file or socket, so replicas that apply the same events make the
// same decisions. Events are named in the past tense, and actions in the imperative.
package job

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Rules holds a job's configuration and limits.
type Rules struct {
	Job           string
	Host          string   // the launcher's host
	Sites         []string // host names by index; if empty, only Host is used
	Placed        []int    // initial host index of each slot
	Capacity      []int    // slots of each host; 0 means unlimited
	NP            int
	Spares        int  // extra processes that stand by to replace a failed rank
	Oversubscribe bool // allow more ranks than slots
	Restarts      int  // restarts allowed; a gang's ranks restart together and count once
	GangRestarts  bool // Restarts applies to gangs
	// MemoryAdvice, if set, tells the user how to reduce memory use. A rank that runs out of memory is then not
	// restarted, because it would need as much again.
	MemoryAdvice string `json:",omitempty"`
	Gang         bool   // the ranks don't use the worker API, and restart together
	Source       bool   // built from Go source, so ranks are expected to register unless Gang is set
	StartTimeout time.Duration
	Grace        time.Duration
	Checkpoint   bool   // the job has a checkpoint directory
	Stacks       string // suffix for messages: ", in DIR", where DIR receives stack dumps on the launcher's host; "" if unknown
	// Stall is the heartbeat timeout. HostStall is how long a paused host (one whose kernel responds but whose
	// agent doesn't) is tolerated if other hosts have a copy of its training state. Without such a copy, the limit
	// is a multiple of Stall. If Stall is 0, paused hosts are never treated as lost.
	Stall, HostStall time.Duration
	// MinNP and MaxNP bound the size of an elastic job. Both are 0 for a fixed-size job.
	MinNP, MaxNP   int
	ElasticTimeout time.Duration // how long to wait with fewer than MinNP ranks
	Joins          bool          // cluster hosts may join to provide missing slots, even in a fixed-size job
	EvictSlow      float64       // slowdown factor at which a straggler is replaced; 0 disables it
}

// A phase is a stage in a job's lifecycle.
type phase uint8

const (
	training   phase = iota
	finishing        // every rank has finished, and the processes are exiting by themselves
	restarting       // a gang's remaining processes are being stopped before a restart
	stopping         // the verdict is known; processes are being stopped
	over
)

const (
	// settleLost is the delay before blaming a rank that lost its peers. The rank that really failed is likely to
	// be reported within this time.
	settleLost = 500 * time.Millisecond
	// DrainWithin limits the wait for killed processes to exit and for their output to end. A process may survive
	// SIGKILL, or one outside its process group may hold its output pipes open.
	DrainWithin = 2 * time.Second
	// uselessFor is the grace period for a process that is still waiting to become a rank when training finishes.
	// It is short, because such a process holds no state that is needed.
	uselessFor = time.Second
	// maxStranded is how many times the ranks may reconnect after connection errors without completing a step.
	// After that, the job fails.
	maxStranded = 3
)

// A Job is the state machine of one training job, from the start of its first rank to its final result. It is not
// safe for concurrent use.
type Job struct {
	Rules
	Started             time.Time
	handled             time.Time // time of the last event
	phase               phase
	slots               []slot
	members             map[string]*candidate   // by member ID, including dead ones
	gen                 rendezvous.Generation   // the newest committed generation
	since               time.Time               // when gen was committed
	held                bool                    // all of gen's ranks hold the training state
	earlier             []rendezvous.Generation // older generations that ranks may still be running in
	fenced              time.Time               // no generation is formed before this time, as unreachable ranks may still train
	joined              time.Time               // when the first rank registered; zero if none has
	values, finalValues *control.Values         // from step reports, and from rank 0's finish record
	bundle              *control.Bundle         // from rank 0's finish record
	summaries           map[int][]string        // summaries of earlier training phases, by phase number
	throughput          float64                 // in samples per second; 0 if unknown
	leftOut             []string                // names whose last value was not finite

	counted time.Time // when the first rank of this gang attempt registered to report steps; zero if none has

	attempt    int  // a gang's attempt number, from 1
	recovering bool // no step has completed since the last restart

	lost          map[int]string // lost hosts, with the reason
	hostRecords   map[int]*hostRecord
	shut          map[string]time.Time // when each unused host was drained; an agent may still be starting there
	top           int                  // size that an elastic job grows to
	short         time.Time            // since when it has had too few slots; zero if it has enough
	restarts      int                  // restarts that count against the limit
	forgiven      int                  // restarts that no longer count
	restarted     time.Time            // time of the last restart
	restartSteps  int                  // step count at the last restart
	evictions     int
	steps         int
	epochs        int
	saves         saves
	stuckAt       int               // step count when ranks first lost their connections to each other
	regroupWhy    string            // why the ranks have asked for a new generation
	stuckFrom     uint64            // generation in which ranks first lost their connections
	broken        map[link][]uint64 // the generations in which each link has failed since brokenAt
	brokenAt      int               // step count when broken was last cleared
	damaged       map[link]int      // corrupted frames per link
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
		broken: map[link][]uint64{}, damaged: map[link]int{}, summaries: map[int][]string{},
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
	return j.take()
}

// Handle applies an event and returns the actions to perform.
func (j *Job) Handle(e Event, now time.Time) []Act {
	if r, ok := e.(Reported); ok && !j.outage.ends(r.Report) && !j.inherits(r.Report) {
		j.report(r.Report) // fast path: reports are frequent and rarely trigger anything
		return j.take()
	}
	j.handled = now
	switch e := e.(type) {
	case Started:
		if c := j.members[e.Member]; c != nil {
			c.pid = e.PID
		}
		if j.cause != nil && j.cause.member == e.Member { // its exit was reported before its start
			j.cause.PID = e.PID
		}
	case NotStarted:
		c := j.members[e.Member]
		if c == nil || c.exited {
			break
		}
		c.exited, c.drained = true, true
		if j.useless(c) {
			break
		}
		if j.dispensable(c) {
			j.giveUp(c, "could not be started: "+e.Err.Error())
			break
		}
		j.fail(Cause{Rank: c.rank, Host: c.host, Kind: control.KindLaunch, Detail: "could not be started: " + e.Err.Error()}, control.StatusUsage, now)
	case Registered:
		j.register(e.Member, now)
	case Reported:
		j.report(e.Report)
		j.trains(e.Report, now)
	case Failed:
		j.failed(e.Failure, now)
	case Finished:
		j.finish(e.Finish, now)
	case Stranded:
		j.stranded(e, now)
	case Saved:
		j.recordSave(e.Saved, now)
	case Said:
		if c := j.members[e.Member]; c != nil {
			j.about(c).note("%s", words.Line(e.Line))
		}
	case Exited:
		if c := j.members[e.Member]; c != nil { // unknown if its host was lost and has returned
			j.exited(c, e.End, now)
		}
	case Drained:
		if c := j.members[e.Member]; c != nil {
			j.drained(c, e.Tail)
		}
	case Frozen:
		j.freeze(e, now)
	case Stalled:
		j.stall(e, now)
	case Holds:
		if c := j.members[e.Member]; c != nil {
			c.shards = e.Shards
		}
	case Awaited:
		j.awaitRank(e)
	case HostPaused:
		j.hostPaused(e, now)
	case Slowed:
		j.slow(e, now)
	case HostLost:
		j.hostLost(e.Host, e.Why, now)
	case StopAsked:
		j.signalled(e, now)
	case HostUp:
		j.hostUp(e, now)
	case DrainAsked:
		j.drain(e, now)
	case ResizeAsked:
		j.resize(e, now)
	case Broken:
		j.fail(Cause{Rank: -1, Host: j.Host, Kind: control.KindLaunch, Detail: e.Err.Error()}, control.StatusTemporary, now)
	case Tick:
	}
	j.nextPhase(now)
	j.giveUpPaused(now)
	j.adapt(now)
	j.clock(now)
	if !j.emergency(now) && j.regroup(now) {
		j.adapt(now) // the new generation may need further changes
	}
	j.emptied(now)
	j.giveBack(now)
	j.settle(now)
	return j.take()
}

// Deadline returns when Handle must be called again, with a Tick if no other event occurs. The zero time means
// never.
func (j *Job) Deadline() time.Time {
	first := time.Time{}
	earlier := func(t time.Time) {
		if t.After(j.handled) && (first.IsZero() || t.Before(first)) { // earlier deadlines have been handled as far as possible
			first = t
		}
	}
	earlier(j.killAt)
	earlier(j.giveUpAt)
	earlier(j.blameAt)
	earlier(j.follower.until)
	earlier(j.lateExitAt())
	j.pauseDeadlines(earlier)
	if j.phase == training {
		earlier(j.starveAt())
		earlier(j.fenced)
		for _, s := range j.hostRecords {
			earlier(s.roomBy)
			if !s.idle.IsZero() {
				earlier(s.idle.Add(idleFor))
			}
		}
	}
	for i := range j.slots {
		earlier(j.slots[i].startAt)
		if c := j.slots[i].current; c != nil {
			earlier(j.mustRegister(c))
			earlier(j.settledAt(c))
			earlier(c.killAt)
			earlier(j.frozenAt(c))
		}
	}
	return first
}

func (j *Job) do(a Act) { j.acts = append(j.acts, a) }

func (j *Job) take() []Act {
	acts := j.acts
	j.acts = nil
	return acts
}

// note logs a message about the job as a whole.
func (j *Job) note(format string, args ...any) { j.at("").note(format, args...) }

// A subject is the rank or host that a log message is about.
type subject struct {
	job     *Job
	rank    int
	host    string
	trouble bool
}

func (j *Job) about(c *candidate) subject { return subject{job: j, rank: c.rank, host: c.host} }
func (j *Job) at(host string) subject     { return subject{job: j, rank: -1, host: host} }

func (s subject) note(format string, args ...any) {
	s.job.do(Note{Line: fmt.Sprintf(format, args...), Trouble: s.trouble, Rank: s.rank, Host: s.host, Generation: s.job.gen.ID})
}

// warn logs a failure that the job survives.
func (s subject) warn(format string, args ...any) {
	s.trouble = true
	s.note(format, args...)
}

// clock handles the job's timers that have expired by now, such as scheduled restarts, start timeouts and the grace
// period.
func (j *Job) clock(now time.Time) {
	due := func(t time.Time) bool { return !t.IsZero() && !now.Before(t) }
	if due(j.blameAt) {
		j.fail(*j.suspect, j.suspectStatus, now)
	}
	if j.phase == training && due(j.starveAt()) {
		j.starves(now)
	}
	for site := range j.Sites {
		if s := j.hostRecords[site]; s != nil && due(s.roomBy) {
			j.onNoRoom(site, now)
		}
	}
	for i := range j.slots {
		switch s := &j.slots[i]; {
		case !due(s.startAt) || j.phase != training:
		case j.Joins && !j.elsewhere(-1):
			s.retired, s.startAt = true, time.Time{} // until a host joins
		default:
			j.start(i, now)
		}
	}
	j.judgeFrozen(due, now)
	j.awaitFirstCause(due, now)
	j.killDue(due)
	var late []*candidate
	for _, c := range j.candidates() {
		switch {
		case !due(j.mustRegister(c)):
		case j.dispensable(c):
			j.giveUp(c, fmt.Sprintf("had not called worker.Run %v after it was started", j.StartTimeout))
		default:
			late = append(late, c)
		}
	}
	if len(late) > 0 {
		j.fail(lateCause(late, j.NP, j.StartTimeout), control.StatusTemporary, now)
	}
	if due(j.lateExitAt()) {
		j.announceLateExit()
	}
	if due(j.killAt) {
		j.expire(now)
	}
}

// settle acts once all worker processes have exited, or the wait for them has timed out. It then ends the job or,
// if all ranks are being restarted together, starts them again.
func (j *Job) settle(now time.Time) {
	gone := true
	for _, c := range j.candidates() {
		gone = gone && c.exited && c.drained
	}
	gaveUp := !j.giveUpAt.IsZero() && !now.Before(j.giveUpAt)
	if !gone && !gaveUp {
		return
	}
	j.nameFirstCause()
	switch j.phase {
	case restarting:
		j.phase = training
		j.killAt, j.giveUpAt = time.Time{}, time.Time{}
		j.attempt++
		j.stopCounting()
		j.startAll(now)
	case finishing:
		if j.suspect != nil {
			j.cause, j.status = j.suspect, j.suspectStatus
		}
		j.phase = over
	case stopping:
		j.phase = over
	case training:
		if !j.hasJoined() && j.mayBeGang() { // all have exited with status 0
			j.phase = over
		}
	}
	if j.phase == over {
		j.killAt, j.giveUpAt = time.Time{}, time.Time{}
	}
}

// generations returns the number of generations (periods with fixed membership) so far. For a program that doesn't
// use the worker API, it returns the number of times that the ranks were started.
func (j *Job) generations() uint64 {
	switch {
	case !j.hasJoined():
		return uint64(j.attempt)
	case j.gen.Done:
		return j.gen.ID - 1 // the last generation only marks the job as done
	default:
		return j.gen.ID
	}
}

// Verdict returns the job's result as of now.
func (j *Job) Verdict(now time.Time) Verdict {
	v := Verdict{
		Job: j.Job, OK: j.cause == nil, Status: j.status, Cause: j.cause,
		Generations: j.generations(), Steps: j.steps, Restarts: j.restarts + j.forgiven, Saved: j.saves.path, Run: j.saves.run,
		Values: control.Merged(j.values, j.finalValues), Bundle: j.bundle,
		Seconds: now.Sub(j.Started).Seconds(), Started: float64(j.Started.UnixMicro()) / 1e6,
		NotFinite: slices.DeleteFunc(slices.Clone(j.leftOut), j.finalValues.Has), SamplesPerSecond: j.throughput,
	}
	j.judgeMaxSteps(&v)
	if j.stopped != 0 && j.stopped != syscall.SIGINT && j.Checkpoint && j.saves.path != "" {
		v.Status = control.StatusTemporary
	}
	j.judgeSaves(&v)
	// Reports of earlier steps may arrive after the failure report.
	if c := v.Cause; c != nil && c.Times == 0 {
		c.Step = max(c.Step, j.steps)
	}
	v.unfit = j.unfit()
	if v.OK && (j.hasJoined() || v.MaxStepsReached) {
		v.Summary = j.summary(now, v.MaxStepsReached)
	}
	return v
}

// unfit reports whether the job failed before its first step because the ranks rejected the checkpoint that it
// resumed from. See Verdict.Unfit.
func (j *Job) unfit() bool {
	refused := j.status == control.StatusUsage || j.status == control.StatusDisagree
	return refused && j.saves.path != "" && j.saves.path == j.saves.resumed.Path && j.steps <= j.saves.resumed.Step
}

// summary returns the final line of a successful training job.
func (j *Job) summary(now time.Time, maxSteps bool) string {
	var phrases []string
	for _, phase := range slices.Sorted(maps.Keys(j.summaries)) {
		phrases = append(phrases, j.summaries[phase]...)
	}
	if len(j.gen.Members) > 0 {
		phrases = append(phrases, j.members[j.gen.Members[0].ID].summary...)
	}
	switch {
	case maxSteps:
		phrases = append(phrases, j.maxStepsPhrases()...)
	case j.epochs > 0:
		phrases = append(phrases, words.Plural(j.epochs, "epoch"))
	case j.steps > 0:
		phrases = append(phrases, words.Plural(j.steps, "step"))
	}
	if j.throughput > 0 {
		phrases = append(phrases, words.Rate(j.throughput)+" samples/s")
	}
	return words.Line(strings.Join(append(phrases, words.Lasted(now.Sub(j.Started))), " · "))
}

// Package job decides what becomes of a job. It is told events and the time, and answers with acts: it
// reads no clock and touches no process, file or socket. Events are in the past tense, acts in the
// imperative.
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

// Rules is what a job may do.
type Rules struct {
	Job           string
	Host          string   // the launcher's
	Sites         []string // hosts by number, the launcher's alone where empty
	Placed        []int    // host of each slot at the start
	Capacity      []int    // slots of each host; 0: as many as it takes
	NP            int
	Spares        int  // ranks more that are started, and wait to take the place of a dead one
	Oversubscribe bool // more ranks than slots are fine
	Restarts      int  // processes; of a gang: the gang
	GangRestarts  bool // Restarts applies to gangs
	// MemoryAdvice, if set, says how to need less memory, and that a restarted rank would need as much again.
	MemoryAdvice string `json:",omitempty"`
	Gang         bool   // the ranks never join
	Source       bool   // built from Go source: expected to join unless Gang
	StartTimeout time.Duration
	Grace        time.Duration
	Checkpoint   bool   // there is a folder for checkpoints
	Stacks       string // ", in" the folder where ranks of the launcher's host write down where they are; "" if unknown
	// Stall is the limit from which waits for paused hosts are scaled; 0: they are never given up.
	// HostStall is how long a host may be paused if others have its state.
	Stall, HostStall time.Duration
	// An elastic job has from MinNP to MaxNP ranks; both are 0 for one that is not.
	MinNP, MaxNP   int
	ElasticTimeout time.Duration // below MinNP, until it ends
	Joins          bool          // hosts of a cluster join where slots are missing, whatever the job's size
	EvictSlow      float64       // a rank that works so many times as long as others is replaced; 0: never
}

// phase is where a job is between its start and its end.
type phase uint8

const (
	training   phase = iota
	finishing        // every rank has finished; processes may still end on their own
	restarting       // a gang's remains are being stopped before it starts anew
	stopping         // the verdict is known; processes are being stopped
	over
)

const (
	// settleLost is how long a rank that lost its peers waits to be blamed: the one that
	// really failed is likely to be heard of within it.
	settleLost = 500 * time.Millisecond
	// DrainWithin ends the wait for processes that even SIGKILL doesn't end, and for output
	// that processes outside the group hold open.
	DrainWithin = 2 * time.Second
	// uselessFor is how long a process that was to join may take to end once every rank has
	// finished. It holds nothing that anybody waits for.
	uselessFor = time.Second
	// mostStranded is how many generations may fail for their connections alone before a
	// step is done.
	mostStranded = 3
)

// Job is one job from first rank to verdict.
type Job struct {
	Rules
	Started             time.Time
	handled             time.Time // of the last event
	phase               phase
	slots               []slot
	members             map[string]*candidate   // by member ID, dead ones too
	gen                 rendezvous.Generation   // the newest committed
	since               time.Time               // of that
	held                bool                    // all its ranks have the job's state
	earlier             []rendezvous.Generation // before gen, whose ranks may still be in them
	fenced              time.Time               // until when ranks out of sight may train, and no generation follows
	joined              time.Time               // when the first rank registered; zero if none has
	values, finalValues *control.Values         // of reports, and of rank 0's finish
	bundle              *control.Bundle         // of rank 0's finish
	summaries           map[int][]string        // of earlier phases, by their number
	throughput          float64                 // in samples per second; 0 if unknown
	leftOut             []string                // names whose last value was not finite

	counted time.Time // when the first rank of this attempt of a gang registered to report steps; zero if none has

	attempt    int  // of a gang, from 1
	recovering bool // no step has been done since the last restart

	lost       map[int]string // hosts that are gone, and why
	stays      map[int]*hostRecord
	shut       map[string]time.Time // hosts that it doesn't use and that were closed, and when: an agent may be on its way
	top        int                  // ranks that an elastic job grows to
	short      time.Time            // since when it has too few slots; zero if it hasn't
	restarts   int                  // that are not forgiven
	forgiven   int                  // restarts
	restarted  time.Time            // last
	resteps    int                  // steps done then
	evictions  int
	steps      int
	epochs     int
	saves      saves
	stuckAt    int               // steps done when a rank was first stranded there
	anew       string            // why the ranks want to start over
	stuckFrom  uint64            // the generation then
	broken     map[link][]uint64 // the generations in which a link has failed, since brokenAt
	brokenAt   int               // steps done
	damaged    map[link]int      // frames that have arrived otherwise than they were sent
	repeated   sameStepFailures
	outage     outage
	cause      *Cause
	status     int
	suspect    *Cause // lost its peers, and nobody else is to blame yet
	suspectS   int
	blameAt    time.Time
	follower   follower
	stopped    syscall.Signal
	asked      time.Time // when gorun itself last got a signal that counted; zero if it has not
	warned     bool      // the user was told that another Ctrl-C loses the checkpoint
	deadline   time.Time // when a scheduler kills the job; zero if none does
	killAt     time.Time // when what remains is killed; zero for no plan to
	finishedAt time.Time // when all ranks had finished; zero once the wait for them was announced
	giveUpAt   time.Time // when waiting for the killed ends

	acts []Act
}

// New is a job whose ranks are to be started by Begin.
func New(r Rules, now time.Time) *Job {
	if len(r.Sites) == 0 {
		r.Sites, r.Placed, r.Capacity = []string{r.Host}, make([]int, r.NP), []int{0}
	}
	r.Sites, r.Capacity = slices.Clone(r.Sites), slices.Clone(r.Capacity) // hosts may join
	j := &Job{Rules: r, Started: now, members: map[string]*candidate{}, lost: map[int]string{}, stays: map[int]*hostRecord{}, shut: map[string]time.Time{}, broken: map[link][]uint64{}, damaged: map[link]int{}, summaries: map[int][]string{}, top: r.MaxNP, attempt: 1}
	for _, site := range r.Placed {
		j.slots = append(j.slots, slot{site: site})
	}
	if !j.gangish() {
		j.addSpares()
	}
	return j
}

// Begin starts all candidates.
func (j *Job) Begin(now time.Time) []Act {
	j.startAll(now)
	return j.take()
}

// Handle is told of an event and says what to do about it.
func (j *Job) Handle(e Event, now time.Time) []Act {
	if r, ok := e.(Reported); ok && !j.outage.ends(r.Report) && !j.inherits(r.Report) {
		j.report(r.Report) // there are many of them, and nothing else follows from one
		return j.take()
	}
	j.handled = now
	switch e := e.(type) {
	case Started:
		if c := j.members[e.Member]; c != nil {
			c.pid = e.PID
		}
		if j.cause != nil && j.cause.member == e.Member { // it has ended before its start was told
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
		if c := j.members[e.Member]; c != nil { // else its host was lost, and is back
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
		j.adapt(now) // there may be more to do in the new one
	}
	j.emptied(now)
	j.giveBack(now)
	j.settle(now)
	return j.take()
}

// Deadline is when handle must be called again, even without an event. Zero is never.
func (j *Job) Deadline() time.Time {
	first := time.Time{}
	earlier := func(t time.Time) {
		if t.After(j.handled) && (first.IsZero() || t.Before(first)) { // what was due then has been done, if it could be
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
		for _, s := range j.stays {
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
			earlier(j.ripens(c))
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

// note tells people something that is about no rank and no host alone.
func (j *Job) note(format string, args ...any) { j.at("").note(format, args...) }

// subject is what a note is about.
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

// warn is a note that something has failed, though the job goes on.
func (s subject) warn(format string, args ...any) {
	s.trouble = true
	s.note(format, args...)
}

// clock does what is due.
func (j *Job) clock(now time.Time) {
	due := func(t time.Time) bool { return !t.IsZero() && !now.Before(t) }
	if due(j.blameAt) {
		j.fail(*j.suspect, j.suspectS, now)
	}
	if j.phase == training && due(j.starveAt()) {
		j.starves(now)
	}
	for site := range j.Sites {
		if s := j.stays[site]; s != nil && due(s.roomBy) {
			j.crowds(site, now)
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

// settle ends a phase that waits for processes.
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
			j.cause, j.status = j.suspect, j.suspectS
		}
		j.phase = over
	case stopping:
		j.phase = over
	case training:
		if !j.hasJoined() && j.gangish() { // all have ended with status 0
			j.phase = over
		}
	}
	if j.phase == over {
		j.killAt, j.giveUpAt = time.Time{}, time.Time{}
	}
}

// generations is how many there were: for a gang, how often it was started.
func (j *Job) generations() uint64 {
	switch {
	case !j.hasJoined():
		return uint64(j.attempt)
	case j.gen.Done:
		return j.gen.ID - 1 // the last only says that the job is done
	default:
		return j.gen.ID
	}
}

// Verdict is how the job has ended.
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
	// Reports of steps that were done before may come after the word of what went wrong.
	if c := v.Cause; c != nil && c.Times == 0 {
		c.Step = max(c.Step, j.steps)
	}
	v.unfit = j.unfit()
	if v.OK && (j.hasJoined() || v.MaxStepsReached) {
		v.Summary = j.summary(now, v.MaxStepsReached)
	}
	return v
}

// unfit is Verdict.Unfit.
func (j *Job) unfit() bool {
	refused := j.status == control.StatusUsage || j.status == control.StatusDisagree
	return refused && j.saves.path != "" && j.saves.path == j.saves.resumed.Path && j.steps <= j.saves.resumed.Step
}

// summary is what a job that trained says last.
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

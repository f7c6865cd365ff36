package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Record is an event, and when it happened, as the replicas of a job hold it: one of the
// pointers is set, or none where only time has passed.
type Record struct {
	decided    bool               // in a history
	Seq        uint64             `json:"seq,omitempty"` // from 1, known once it is held
	At         time.Time          `json:"at"`
	Agent      *control.AgentNews `json:"agent,omitempty"`
	Registered *rendezvous.Member `json:"registered,omitempty"`
	Reported   *control.Report    `json:"reported,omitempty"`
	Failed     *control.Failure   `json:"failed,omitempty"`
	Finished   *control.Finish    `json:"finished,omitempty"`
	Saved      *control.Saved     `json:"saved,omitempty"`
	Stranded   *strandedRecord    `json:"stranded,omitempty"`
	Said       *said              `json:"said,omitempty"`
	HostLost   *hostLoss          `json:"host_lost,omitempty"`
	Stalled    *stallRecord       `json:"stalled,omitempty"`
	Holds      *Holds             `json:"holds,omitempty"`
	Awaited    *Awaited           `json:"awaited,omitempty"`
	HostPaused *HostPaused        `json:"host_paused,omitempty"`
	Slow       *slowness          `json:"slow,omitempty"`
	Signal     *signalRecord      `json:"signal,omitempty"`
	Resize     *resizeRecord      `json:"resize,omitempty"`
	HostUp     *hostUp            `json:"host_up,omitempty"`
	Drain      *drainRecord       `json:"drain,omitempty"`
	Broken     string             `json:"broken,omitempty"`
	Shown      map[string]Mark    `json:"shown,omitempty"` // how far the views are, by name
	Told       bool               `json:"told,omitempty"`  // how the job has ended is where it was to be written
}

type said struct {
	Member string `json:"member"`
	Line   string `json:"line"`
}

type strandedRecord struct {
	control.Stranded
	Late string `json:"late,omitempty"`
}

type hostLoss struct {
	Host string `json:"host"`
	Why  string `json:"why"`
}

type stallRecord struct {
	Member string `json:"member"`
	Why    string `json:"why"`
	Silent bool   `json:"silent,omitempty"`
	Early  bool   `json:"early,omitempty"`
}

type hostUp struct {
	Host  string             `json:"host"`
	Agent string             `json:"agent"`
	Slots int                `json:"slots"`
	Hello control.AgentHello `json:"hello"`
}

type drainRecord struct {
	Host   string `json:"host"`
	By     string `json:"by"`
	Undo   bool   `json:"undo,omitempty"`
	Leaves bool   `json:"leaves,omitempty"`
	Last   bool   `json:"last,omitempty"`
	Closed bool   `json:"closed,omitempty"`
}

type resizeRecord struct {
	Ranks int    `json:"ranks"`
	By    string `json:"by"`
}

type signalRecord struct {
	Signal  int           `json:"signal"`
	Relayed bool          `json:"relayed,omitempty"`
	By      string        `json:"by,omitempty"`
	Now     bool          `json:"now,omitempty"`
	Within  time.Duration `json:"within,omitempty"`
}

// RecordOf is an event as replicas hold it.
func RecordOf(e Event, at time.Time) Record {
	r := Record{At: at}
	switch e := e.(type) {
	case Registered:
		r.Registered = &e.Member
	case Reported:
		r.Reported = &e.Report
	case Failed:
		r.Failed = &e.Failure
	case Finished:
		r.Finished = &e.Finish
	case Saved:
		r.Saved = &e.Saved
	case Stranded:
		r.Stranded = &strandedRecord{e.Stranded, e.late}
	case Said:
		r.Said = &said{e.Member, e.Line}
	case HostLost:
		r.HostLost = &hostLoss{e.Host, e.Why}
	case Stalled:
		r.Stalled = &stallRecord{e.member, e.why, e.silent, e.early}
	case Holds:
		r.Holds = &e
	case Awaited:
		r.Awaited = &e
	case HostPaused:
		r.HostPaused = &e
	case Slowed:
		r.Slow = &e.slowness
	case StopAsked:
		r.Signal = &signalRecord{int(e.Signal), e.Relayed, e.By, e.Now, e.Within}
	case ResizeAsked:
		r.Resize = &resizeRecord{e.NP, e.By}
	case HostUp:
		r.HostUp = &hostUp{e.host, e.agent, e.slots, e.hello}
	case DrainAsked:
		r.Drain = &drainRecord{e.Host, e.By, e.Undo, e.Leaves, e.Last, e.Closed}
	case Broken:
		r.Broken = e.Err.Error()
	case Tick:
	default:
		r.Agent = NewsOf(e)
	}
	return r
}

// Event is RecordOf's inverse.
func (r Record) Event() Event {
	switch {
	case r.Agent != nil:
		return EventOf(*r.Agent)
	case r.Registered != nil:
		return Registered{*r.Registered}
	case r.Reported != nil:
		return Reported{*r.Reported}
	case r.Failed != nil:
		return Failed{*r.Failed}
	case r.Finished != nil:
		return Finished{*r.Finished}
	case r.Saved != nil:
		return Saved{*r.Saved}
	case r.Stranded != nil:
		return Stranded{r.Stranded.Stranded, r.Stranded.Late}
	case r.Said != nil:
		return Said{r.Said.Member, r.Said.Line}
	case r.HostLost != nil:
		return HostLost{r.HostLost.Host, r.HostLost.Why}
	case r.Stalled != nil:
		return Stalled{r.Stalled.Member, r.Stalled.Why, r.Stalled.Silent, r.Stalled.Early}
	case r.Holds != nil:
		return *r.Holds
	case r.Awaited != nil:
		return *r.Awaited
	case r.HostPaused != nil:
		return *r.HostPaused
	case r.Slow != nil:
		return Slowed{*r.Slow}
	case r.Signal != nil:
		return StopAsked{syscall.Signal(r.Signal.Signal), r.Signal.Relayed, r.Signal.By, r.Signal.Now, r.Signal.Within}
	case r.Resize != nil:
		return ResizeAsked{r.Resize.Ranks, r.Resize.By}
	case r.HostUp != nil:
		return HostUp{r.HostUp.Host, r.HostUp.Agent, r.HostUp.Slots, r.HostUp.Hello}
	case r.Drain != nil:
		return DrainAsked{r.Drain.Host, r.Drain.By, r.Drain.Undo, r.Drain.Leaves, r.Drain.Last, r.Drain.Closed}
	case r.Broken != "":
		return Broken{errors.New(r.Broken)}
	}
	return Tick{}
}

// Encode is what DecodeRecord reads.
func (r Record) Encode() []byte {
	data, err := json.Marshal(r)
	if err != nil {
		panic("launcher: record: " + err.Error()) // words and numbers
	}
	return data
}

// DecodeRecord reads a record of the same version.
func DecodeRecord(data []byte) (r Record, err error) {
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("record of an event: %w", err)
	}
	return r, nil
}

// History is all that a job was told, so that who reads it from the start knows what who was
// told knows. Of reports between two decisions it keeps the last, and of what
// is only told to people the newest: a job that runs for weeks has a short one.
type History []Record

// Add takes in a record, on which something was decided or not.
func (h *History) Add(r Record, decided bool) {
	r.decided = decided
	switch {
	case r.Shown != nil:
		h.forget(func(o Record) bool { return o.Shown != nil }, 1)
	case r.Event() == Event(Tick{}) && !decided && !r.Told:
		return // time has passed, as the next record says too
	case r.Said != nil:
		h.forget(func(o Record) bool { return o.Said != nil }, maxSaid)
	case r.Saved != nil:
		h.forget(func(o Record) bool { return o.Saved != nil }, maxSaved)
	}
	if r.idle() {
		for i := len(*h) - 1; i >= 0 && (*h)[i].idle(); i-- {
			if r.voids((*h)[i]) {
				*h = append((*h)[:i], (*h)[i+1:]...)
				break
			}
		}
	}
	*h = append(*h, r)
}

// maxSaid is how many lines of workers are remembered: nothing follows from them.
const maxSaid = 1024

// maxSaved is how many checkpoints are.
const maxSaved = 4096

// forget leaves out the oldest records of a kind that are more than most.
func (h *History) forget(kind func(Record) bool, most int) {
	n := 0
	for _, r := range *h {
		if kind(r) {
			n++
		}
	}
	if n < most {
		return
	}
	*h = slices.DeleteFunc(*h, func(r Record) bool {
		if kind(r) && n >= most {
			n--
			return true
		}
		return false
	})
}

// idle says whether nothing was decided on this record.
func (r Record) idle() bool { return r.Reported != nil && !r.decided || r.Shown != nil }

// voids says whether nothing is known from another, earlier record that isn't from this one.
func (r Record) voids(o Record) bool {
	return r.Reported != nil && o.Reported != nil && o.Reported.Member == r.Reported.Member && o.Reported.Step <= r.Reported.Step && o.Reported.Epoch <= r.Reported.Epoch
}

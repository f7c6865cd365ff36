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

// A Record is a timestamped Event in the form in which coordinator replicas store it in their Raft log. At most one
// of the event fields is set. A record without any is a Tick.
type Record struct {
	decided    bool               // the job acted on it; only set in a History
	Seq        uint64             `json:"seq,omitempty"` // sequence number from 1, assigned when the record is applied
	At         time.Time          `json:"at"`
	Agent      *control.AgentNews `json:"agent,omitempty"`
	Registered *rendezvous.Member `json:"registered,omitempty"`
	Reported   *control.Report    `json:"reported,omitempty"`
	Failed     *control.Failure   `json:"failed,omitempty"`
	Finished   *control.Finish    `json:"finished,omitempty"`
	Saved      *control.Saved     `json:"saved,omitempty"`
	Stranded   *strandedRecord    `json:"stranded,omitempty"`
	Said       *messageRecord     `json:"said,omitempty"`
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
	Shown      map[string]Mark    `json:"shown,omitempty"` // how far each view (dashboard or notifier) has been updated, by name
	Told       bool               `json:"told,omitempty"`  // the verdict and metrics have been written
}

type messageRecord struct {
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

// RecordOf returns the record for an event that happened at the given time.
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
		r.Said = &messageRecord{e.Member, e.Line}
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

// Event returns the recorded event. It is the inverse of RecordOf.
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

// Encode returns the record in the form that DecodeRecord reads.
func (r Record) Encode() []byte {
	data, err := json.Marshal(r)
	if err != nil {
		panic("launcher: record: " + err.Error()) // strings and numbers always marshal
	}
	return data
}

// DecodeRecord decodes a record that the same version of gorun encoded.
func DecodeRecord(data []byte) (r Record, err error) {
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("record of an event: %w", err)
	}
	return r, nil
}

// A History is a compacted log of a job's records. Replaying it reproduces the job's state. From each run of step
// reports that caused no action, it keeps only each rank's latest ones. It also drops old log messages. It thus
// stays short even if the job runs for weeks.
type History []Record

// Add appends a record and compacts the history. decided is whether the record's event caused the job to emit any
// action.
func (h *History) Add(r Record, decided bool) {
	r.decided = decided
	switch {
	case r.Shown != nil:
		h.forget(func(o Record) bool { return o.Shown != nil }, 1)
	case r.Event() == Event(Tick{}) && !decided && !r.Told:
		return // the next record's timestamp makes this tick redundant
	case r.Said != nil:
		h.forget(Record.onlyLogged, maxSaid)
	case r.Saved != nil:
		h.forget(func(o Record) bool { return o.Saved != nil }, maxSaved)
	}
	if r.idle() {
		for i := len(*h) - 1; i >= 0 && (*h)[i].idle(); i-- {
			if r.supersedes((*h)[i]) {
				*h = append((*h)[:i], (*h)[i+1:]...)
				break
			}
		}
	}
	*h = append(*h, r)
}

// maxSaid is the number of workers' log messages (Said records) that a History keeps. No decision depends on them.
const maxSaid = 1024

// maxSaved is the number of checkpoint reports (Saved records) that a History keeps.
const maxSaved = 4096

// forget drops the oldest records for which the predicate "kind" is true, until fewer of them remain than the limit
// "most". That makes room for one more such record.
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

// idle reports whether a History may drop r once a newer record replaces it. That applies to step reports that
// caused no action, and to records of how far dashboards and notifiers have been updated.
func (r Record) idle() bool { return r.Reported != nil && !r.decided || r.Shown != nil }

// supersedes reports whether r and the earlier record o are step reports from the same rank, and r makes o
// redundant.
func (r Record) supersedes(o Record) bool {
	return r.Reported != nil && o.Reported != nil && o.Reported.Member == r.Reported.Member &&
		o.Reported.Step <= r.Reported.Step && o.Reported.Epoch <= r.Reported.Epoch
}

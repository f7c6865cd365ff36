package job

import (
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An Event is something that happened to a job. They are handled one at a time.
type Event interface{ isEvent() }

type (
	// Started: the agent has started a candidate.
	Started struct {
		Member string
		PID    int
	}
	// NotStarted: the agent could not start a candidate.
	NotStarted struct {
		Member string
		Err    error
	}
	// Exited: a candidate's process has ended, and its process group with it.
	Exited struct {
		Member string
		End    Ending
	}
	// Drained: all that a candidate has written has been read. It follows Exited.
	Drained struct {
		Member string
		Tail   Tail
	}
	// Frozen: a process of a candidate was stopped by a signal. PID is 0 when all of them run again.
	Frozen struct {
		Member string
		PID    int
	}
	Registered struct{ Member rendezvous.Member }
	Reported   struct{ Report control.Report }
	Failed     struct{ Failure control.Failure }
	Finished   struct{ Finish control.Finish }
	Saved      struct{ Saved control.Saved }
	// Stranded: a rank lives and has lost its connections, or could make none, where late
	// is still at what it did before.
	Stranded struct {
		Stranded control.Stranded
		late     string // member; "" for nobody
	}
	Said   struct{ Member, Line string }
	Pulsed struct{ Pulse control.Pulse }
	// Stalled: a rank hangs. One that is silent can't say where. One that is early is only
	// told of: it may yet come.
	Stalled struct {
		member string
		why    string
		silent bool
		early  bool
	}
	// Holds: a rank's heartbeats name other shards of the state than before.
	Holds struct {
		Member string          `json:"member"`
		Shards []control.Shard `json:"shards"`
	}
	// Awaited: a rank would be taken for hung, but it holds the only copy of some state.
	Awaited struct {
		Member string        `json:"member"`
		Why    string        `json:"why"`
		Within time.Duration `json:"within"`
	}
	// HostPaused: a host's kernel answers but its agent doesn't, or that is over.
	HostPaused struct {
		Host string `json:"host"`
		Over bool   `json:"over,omitempty"`
	}
	// Slowed: a rank keeps others waiting at each step, by working longer than they do.
	Slowed struct{ slowness }
	// HostLost: a host doesn't answer any more, or its agent has ended.
	HostLost struct{ Host, Why string }
	// StopAsked: somebody wants the job to stop. One that was relayed from another host is
	// no second one: schedulers signal all processes of a job. Nor is one that was asked for
	// by gorun stop, which may ask again for want of an answer, and says so if it means it.
	StopAsked struct {
		Signal  syscall.Signal
		Relayed bool
		By      string // who has asked for it by gorun stop; "" for nobody
		Now     bool   // without waiting for ranks to end by themselves
		// Within is the time left until a scheduler kills the job, or 0 if there is no such deadline.
		Within time.Duration
	}
	// HostUp: the agent of a host that was not used is ready, for so many ranks.
	HostUp struct {
		host  string
		agent string // by which the agent goes
		slots int
		hello control.AgentHello
	}
	// DrainAsked: ranks are to leave a host, or may come back. One that leaves is about to go:
	// host is its agent's name then. The job ends with the last host that keeps it.
	DrainAsked struct {
		Host   string
		By     string
		Undo   bool
		Leaves bool
		Last   bool
		Closed bool // the host itself offers no slots until it may be used again: the job need not remember
	}
	// ResizeAsked: somebody wants another number of ranks, from now on.
	ResizeAsked struct {
		NP int
		By string // who
	}
	// Broken: the launcher itself cannot go on.
	Broken struct{ Err error }
	// Tick: a deadline may have passed.
	Tick struct{}
)

func (Started) isEvent()     {}
func (NotStarted) isEvent()  {}
func (Exited) isEvent()      {}
func (Drained) isEvent()     {}
func (Frozen) isEvent()      {}
func (Registered) isEvent()  {}
func (Reported) isEvent()    {}
func (Failed) isEvent()      {}
func (Finished) isEvent()    {}
func (Saved) isEvent()       {}
func (Stranded) isEvent()    {}
func (Said) isEvent()        {}
func (Pulsed) isEvent()      {}
func (Stalled) isEvent()     {}
func (Holds) isEvent()       {}
func (Awaited) isEvent()     {}
func (HostPaused) isEvent()  {}
func (Slowed) isEvent()      {}
func (HostLost) isEvent()    {}
func (StopAsked) isEvent()   {}
func (ResizeAsked) isEvent() {}
func (HostUp) isEvent()      {}
func (DrainAsked) isEvent()  {}
func (Broken) isEvent()      {}
func (Tick) isEvent()        {}

// asked says who wants the job to stop, and how.
func (e StopAsked) asked() string {
	switch {
	case e.By != "" && e.Now:
		return "gorun stop --now (" + e.By + ")"
	case e.By != "":
		return "gorun stop (" + e.By + ")"
	case e.Relayed:
		return words.Signal(e.Signal) + " to the job's processes on another host"
	}
	return words.Signal(e.Signal) + " to gorun"
}

// An Act is what is to be done about an event.
type Act interface{ isAct() }

type (
	// Start starts a candidate. Attempt counts how often a gang was started.
	Start struct {
		Member  string
		Slot    int
		Attempt int
		Place   Place
		// Restarts is how many the job has made, and MaxRestarts how many it may make.
		Restarts, MaxRestarts int
	}
	// Signal sends a signal to a candidate's process group.
	Signal struct {
		Member string
		Signal syscall.Signal
	}
	// Commit makes a generation the current one.
	Commit struct {
		Prev uint64
		Next rendezvous.Generation
	}
	// Command asks all ranks for something.
	Command struct{ Command control.Command }
	// Label says which rank a candidate's output is to be shown as.
	Label struct {
		Member string
		Rank   int
	}
	// EndAgent has the agent of a host that was lost end, should it be there still.
	EndAgent struct{ Host string }
	// UseAgent has a host reached by an agent from now on.
	UseAgent struct {
		Host, Agent string
		Hello       control.AgentHello
	}
	// DismissAgent has an agent end that is not used.
	DismissAgent struct{ Agent string }
	// Resumed tells that training goes on after an outage, with a step that was done.
	Resumed struct {
		step  int
		after time.Duration
	}
	// Note tells people something. Machines are also told what it is about.
	Note struct {
		Line       string
		Trouble    bool   // something has failed, though the job goes on
		Rank       int    // -1 for none
		Host       string // "" for none
		Generation uint64 // 0 before the first
	}
)

func (Start) isAct()        {}
func (Signal) isAct()       {}
func (Commit) isAct()       {}
func (Command) isAct()      {}
func (Label) isAct()        {}
func (EndAgent) isAct()     {}
func (UseAgent) isAct()     {}
func (DismissAgent) isAct() {}
func (Resumed) isAct()      {}
func (Note) isAct()         {}

// Ending is how a process ended: with a status, by a signal, or with its host.
type Ending struct {
	Status int
	Signal syscall.Signal // 0 for none
	lost   string         // why its host is gone

	Starved bool  // it was killed for memory
	Limit   int64 // then, the limit that holds in bytes; 0 for none

	LostPeer bool // see Tail.LostPeer
}

// Tail is the end of what a candidate wrote to its standard error.
type Tail struct {
	Lines  []string
	Panic  string // the line that says why a Go program panicked, if it did
	Raised string // the last exception of a Python program, if it is recent
}

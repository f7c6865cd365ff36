package job

import (
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// An Event is an input to a job's state machine. Events are handled one at a time.
type Event interface{ isEvent() }

type (
	// Started reports that an agent has started a worker process.
	Started struct {
		Member string
		PID    int
	}
	// Launched reports whether a rank that was started with [Start.Warm] took over a warm process.
	Launched struct {
		Member string
		Warm   bool
	}
	// NotStarted reports that an agent could not start a worker process.
	NotStarted struct {
		Member string
		Err    error
	}
	// Exited reports that a worker process and its process group have exited.
	Exited struct {
		Member string
		End    Ending
	}
	// Drained reports that all of an exited worker process's output has been read. It follows Exited, and is
	// unrelated to draining a host.
	Drained struct {
		Member string
		Tail   Tail
	}
	// Frozen reports that a worker process or one of its descendants was stopped by a signal, such as SIGSTOP. PID
	// is the stopped process, or 0 when all of them are running again.
	Frozen struct {
		Member string
		PID    int
	}
	Registered struct{ Member rendezvous.Member }
	Reported   struct{ Report control.Report }
	Failed     struct{ Failure control.Failure }
	Finished   struct{ Finish control.Finish }
	Saved      struct{ Saved control.Saved }
	// Stranded reports that a live rank has lost its connections to its peers, or could not establish them.
	Stranded struct {
		Stranded control.Stranded
		late     string // ID of the busy member that the rank is waiting for; "" for none
	}
	Said   struct{ Member, Line string }
	Pulsed struct{ Pulse control.Pulse }
	// Stalled reports that a rank hangs. The field "silent" means that its heartbeats have stopped, so it is
	// unknown where it hangs. The field "early" means that the event is only a warning, and the rank may still
	// recover.
	Stalled struct {
		member string
		why    string
		silent bool
		early  bool
	}
	// Holds reports that the shards of the training state that a rank holds have changed, according to its
	// heartbeats.
	Holds struct {
		Member string          `json:"member"`
		Shards []control.Shard `json:"shards"`
	}
	// Awaited reports that a rank is unresponsive, and that the job waits up to Within for it.
	Awaited struct {
		Member     string        `json:"member"`
		Why        string        `json:"why"`
		Within     time.Duration `json:"within"`
		Replicated bool          `json:"replicated,omitempty"` // other ranks hold its state
	}
	// HostPaused reports that a host's kernel responds but its agent doesn't or, with Unreachable, that neither does.
	// Over is set when the host responds again.
	HostPaused struct {
		Host        string `json:"host"`
		Over        bool   `json:"over,omitempty"`
		Unreachable bool   `json:"unreachable,omitempty"`
	}
	// Slowed reports a straggler: a rank that keeps its peers waiting at every step.
	Slowed struct{ slowness }
	// HostLost reports evidence that a host's agent is gone, such as its exit or a refused connection.
	HostLost struct{ Host, Why string }
	// StopAsked is a request to stop the job. A second signal normally kills the ranks, but two kinds of request
	// never count as one. A request that is Relayed from another host doesn't, because schedulers signal all
	// processes of a job. A request from gorun stop doesn't, because that command may retry. It sets Now to force a
	// kill.
	StopAsked struct {
		Signal  syscall.Signal
		Relayed bool
		By      string // the user who ran gorun stop, or the scheduler's time limit; "" for a signal
		Now     bool   // kill the ranks instead of waiting for them to exit
		// Within is the time left until a scheduler kills the job, or 0 if there is no such deadline.
		Within time.Duration
	}
	// HostUp reports that a new agent is ready and offers slots.
	HostUp struct {
		host  string
		agent string // the agent's name
		slots int
		hello control.AgentHello
	}
	// DrainAsked is a request to move ranks off a host or, if Undo is set, to allow them back. If Leaves is set,
	// the host is about to shut down, and Host holds the name of its agent instead of the host name. If Last is
	// set, the host runs the job's launcher or its last coordinator replica, so the job must end.
	DrainAsked struct {
		Host   string
		By     string
		Undo   bool
		Leaves bool
		Last   bool
		Closed bool // the host is drained for the whole cluster and offers no slots, so the job need not remember it
	}
	// ResizeAsked is a request to change the number of ranks.
	ResizeAsked struct {
		NP int
		By string // the requesting user
	}
	// Broken reports that the launcher itself cannot continue.
	Broken struct{ Err error }
	// Tick prompts the job to check its deadlines.
	Tick struct{}
)

func (Started) isEvent()     {}
func (NotStarted) isEvent()  {}
func (Exited) isEvent()      {}
func (Drained) isEvent()     {}
func (Frozen) isEvent()      {}
func (Launched) isEvent()    {}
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

// asked describes where the stop request came from, for messages. An example is "SIGTERM to gorun".
func (e StopAsked) asked() string {
	switch {
	case e.By == control.ByTimeLimit:
		return e.By
	case e.By != "" && e.Now:
		return "gorun stop --now (" + e.By + ")"
	case e.By != "":
		return "gorun stop (" + e.By + ")"
	case e.Relayed:
		return words.Signal(e.Signal) + " to the job's processes on another host"
	}
	return words.Signal(e.Signal) + " to gorun"
}

// An Act is an action that the job's caller must perform in response to an event.
type Act interface{ isAct() }

type (
	// Start starts a worker process in a slot. Attempt applies to a program whose ranks all restart together (a
	// gang), and counts how often they have been started.
	Start struct {
		Member  string
		Slot    int
		Attempt int
		Place   Place
		// Restarts is the job's restart count, and MaxRestarts is its limit.
		Restarts, MaxRestarts int
		// Spare means that ranks keep their numbers, and that the process learns its own only when it joins the job.
		Spare bool
		// Warm asks for a warm process, which has imported the script's libraries, for the slot's next start.
		Warm bool
	}
	// EndWarm ends the warm processes on all hosts.
	EndWarm struct{}
	// Signal sends a signal to a worker's process group.
	Signal struct {
		Member string
		Signal syscall.Signal
	}
	// Commit replaces the job's membership: it makes generation Next current in the rendezvous store. Prev is the
	// ID of the generation that it replaces.
	Commit struct {
		Prev uint64
		Next rendezvous.Generation
	}
	// Command sends a command to all ranks.
	Command struct{ Command control.Command }
	// Label sets the rank number that prefixes each line of a worker process's output.
	Label struct {
		Member string
		Rank   int
	}
	// EndAgent stops the agent of a lost host, in case it is still running.
	EndAgent struct{ Host string }
	// UseAgent selects the job agent through which worker processes are started on Host from now on.
	UseAgent struct {
		Host, Agent string
		Hello       control.AgentHello
	}
	// DismissAgent stops an agent that is not needed.
	DismissAgent struct{ Agent string }
	// Resumed reports that a step has completed after an outage.
	Resumed struct {
		step  int
		after time.Duration
	}
	// Note logs a message for the user. The other fields become structured log fields.
	Note struct {
		Line       string
		Trouble    bool   // something has failed, but the job continues
		Rank       int    // -1 for none
		Host       string // "" for none
		Generation uint64 // 0 before the first
	}
)

func (Start) isAct()        {}
func (EndWarm) isAct()      {}
func (Signal) isAct()       {}
func (Commit) isAct()       {}
func (Command) isAct()      {}
func (Label) isAct()        {}
func (EndAgent) isAct()     {}
func (UseAgent) isAct()     {}
func (DismissAgent) isAct() {}
func (Resumed) isAct()      {}
func (Note) isAct()         {}

// An Ending describes how a process ended: with an exit status, by a signal, or by the loss of its host.
type Ending struct {
	Status int
	Signal syscall.Signal // 0 for none
	lost   string         // why its host was lost

	Starved bool  // it was killed by the OOM killer
	Limit   int64 // if Starved, the memory limit in bytes; 0 for none

	LostPeer bool // see Tail.LostPeer
}

// Tail holds the last lines of a worker process's standard error, and any panic or exception found in it.
type Tail struct {
	Lines  []string
	Panic  string // the panic message of a Go program, if any
	Raised string // the last exception of a Python program, if it is recent
}

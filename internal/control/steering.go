package control

import "time"

// This file defines the requests that CLI commands send to a running job. Requests carry explicit positions, so
// they can be retried, even against a launcher that has taken over.

// A LogRequest requests a job's output lines, starting at a position.
type LogRequest struct {
	From  uint64        `json:"from"`            // first line number, from 0
	Last  *int          `json:"last,omitempty"`  // instead of From: this many of the newest lines
	Rank  *int          `json:"rank,omitempty"`  // only lines of this rank
	Notes bool          `json:"notes,omitempty"` // include gorun's own lines
	Hold  time.Duration `json:"hold,omitempty"`  // how long to wait if there are no lines yet
	// Follower identifies a client that keeps polling for more, such as gorun logs -f. It is "" for a one-time
	// request. When the job ends, the launcher waits briefly so that such clients see the end.
	Follower string `json:"follower,omitempty"`
}

// A LogReply is the response to a [LogRequest]. It holds the next batch of the job's output lines, in order, and
// the position to continue from.
type LogReply struct {
	Lines  []LogLines `json:"lines,omitempty"`
	Next   uint64     `json:"next"`             // From for the next request
	After  uint64     `json:"after"`            // number that the job's next output line will have
	Missed uint64     `json:"missed,omitempty"` // number of earlier lines that are no longer retained
	Live   string     `json:"live,omitempty"`   // current progress line
	End    *End       `json:"end,omitempty"`    // set if there will be no more lines
}

// LogLines holds complete lines of a job's output that one rank, or gorun itself, wrote to one stream.
type LogLines struct {
	Origin Origin `json:"origin"`
	Rank   int    `json:"rank"` // -1 for gorun
	Text   []byte `json:"text"` // as displayed
}

// Origin identifies the stream that a line was written to.
type Origin uint8

// The streams that a line of output can come from.
const (
	FromStdout Origin = iota // a rank's standard output
	FromStderr               // a rank's standard error
	FromGorun
)

// Keepers describes the coordinator replicas of a detached job, according to the leader.
type Keepers struct {
	Hosts  []string `json:"hosts"`
	Leader string   `json:"leader"`
	End    *End     `json:"end,omitempty"`
	// PIDs maps each host to its coordinator's process ID. It is empty while the leader is replacing a replica.
	PIDs map[string]int `json:"pids,omitempty"`
}

// End describes how a job ended.
type End struct {
	OK     bool   `json:"ok"`
	Status int    `json:"status"` // gorun's exit status
	Line   string `json:"line"`   // human-readable summary; may be ""
}

// An EventsRequest requests a job's events, starting at a position.
type EventsRequest struct {
	From     uint64        `json:"from"` // first event number, from 0
	Hold     time.Duration `json:"hold,omitempty"`
	Follower string        `json:"follower,omitempty"`
}

// An EventsReply is the response to an [EventsRequest]. It holds the next batch of entries of the job's event log,
// in order.
type EventsReply struct {
	Events []Event `json:"events,omitempty"`
	Next   uint64  `json:"next"`
	Missed uint64  `json:"missed,omitempty"` // number of earlier events that are no longer retained
	Age    float64 `json:"age,omitempty"`    // the job's age or total duration in seconds, by its own clock
	End    *End    `json:"end,omitempty"`    // set if there will be no more events
}

// An Event is an entry in a job's event log.
type Event struct {
	T          float64 `json:"t"` // Unix seconds
	Job        string  `json:"job"`
	Event      string  `json:"event"` // machine-readable kind
	Generation uint64  `json:"generation"`
	Size       int     `json:"size"` // number of ranks
	Step       int     `json:"step"`
	Rank       int     `json:"rank"` // -1 if the event is not about a rank
	Host       string  `json:"host"` // "" if the event is not about a host
	Status     *int    `json:"status,omitempty"`
	Seconds    float64 `json:"seconds,omitempty"` // duration of a checkpoint, or time without a step before training resumed
	Flight     string  `json:"flight,omitempty"`  // in the end event: directory of the flight records of failures
	Detail     string  `json:"detail"`
}

// The kinds of events.
const (
	EventStarted     = "started"
	EventGeneration  = "generation" // a generation was committed
	EventFinished    = "finished"   // every rank has finished, and the final generation was committed
	EventRankLost    = "rank-lost"
	EventHostLost    = "host-lost"
	EventStalled     = "stalled"  // a rank stalled and is being killed
	EventFailed      = "failed"   // a rank failed, which fails the job
	EventTraining    = "training" // the first step after a rank or host loss completed
	EventSlow        = "slow"     // a rank is a straggler
	EventSaved       = "saved"    // a checkpoint was saved
	EventSaveFailed  = "save-failed"
	EventResumed     = "resumed" // the job resumed from a checkpoint
	EventStop        = "stop"    // a stop was requested
	EventResize      = "resize"  // a resize was requested
	EventHostJoined  = "host-joined"
	EventDrain       = "drain"       // a host is being drained
	EventDrained     = "drained"     // all ranks have left the host
	EventStays       = "stays"       // the host cannot be drained
	EventInterrupted = "interrupted" // a detached job lost all its coordinator replicas
	EventEnd         = "end"         // the job ended; Status is set
)

// A StopRequest asks a job to stop. It is idempotent.
type StopRequest struct {
	Now bool   `json:"now,omitempty"` // don't wait for ranks to exit by themselves
	By  string `json:"by"`            // requester, for display
}

// A leaveRequest tells the launcher that a streaming client, such as gorun logs -f, has stopped polling.
type leaveRequest struct {
	Follower string `json:"follower"`
}

// A StopReply is the response to a [StopRequest]. It reports how long the ranks are given to exit by themselves.
type StopReply struct {
	Grace time.Duration `json:"grace"` // time that ranks have to exit by themselves
}

// A ResizeRequest asks a job to change its number of ranks.
type ResizeRequest struct {
	Ranks int    `json:"ranks"`
	By    string `json:"by"` // requester, for display
}

// A DrainRequest asks a job to move its ranks off a host or, with Undo, allows it to use the host again.
type DrainRequest struct {
	Host   string `json:"host"`
	Undo   bool   `json:"undo,omitempty"`
	Closed bool   `json:"closed,omitempty"` // the host is drained for the whole cluster, and offers no slots until that is undone
	By     string `json:"by"`               // requester, for display
}

// A DrainReply is the response to a DrainRequest. Refused explains why the host cannot be drained.
type DrainReply struct {
	Absent  bool   `json:"absent,omitempty"` // the job has no ranks on the host
	Done    bool   `json:"done,omitempty"`   // all ranks have already left
	Refused string `json:"refused,omitempty"`
}

// A ResizeReply holds the previous number of ranks, or the reason why the job cannot be resized.
type ResizeReply struct {
	Ranks   int    `json:"ranks"`
	Refused string `json:"refused,omitempty"`
}

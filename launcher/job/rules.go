package job

import "time"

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
	MoreRestarts  bool `json:",omitempty"` // a large job is allowed more restarts than that
	GangRestarts  bool // Restarts applies to gangs
	// Warm makes a gang restart from warm processes. Without GangRestarts, it also allows the gang to restart, except
	// after an error in the script.
	Warm bool `json:",omitempty"`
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
	// HostTimeout is how long a host or a rank may be silent before the job does anything irreversible about it.
	HostTimeout time.Duration `json:",omitempty"`
	HostsReturn bool          `json:",omitempty"` // a new agent can be started on a host that was given up
	// MinNP and MaxNP bound the size of an elastic job. Both are 0 for a fixed-size job.
	MinNP, MaxNP   int
	ElasticTimeout time.Duration // how long to wait with fewer than MinNP ranks
	Joins          bool          // cluster hosts may join to provide missing slots, even in a fixed-size job
	EvictSlow      float64       // slowdown factor at which a straggler is replaced; 0 disables it
}

// Package rendezvous manages the membership of an elastic job as a sequence of generations. A [Generation] is a
// period with a fixed set of ranks.
//
// Agents and members report their observations as [Sighting] values. [Next] computes the next generation from them,
// a [Store] commits it, and the workers watch the store.
package rendezvous

import (
	"context"
	"errors"
	"time"
)

// A Member is one incarnation of a rank's process. A restarted process is a new member.
type Member struct {
	ID   string `json:"id"`   // unique within the job
	Host string `json:"host"` // name of the member's host
	Addr string `json:"addr"` // listen address of the member's transport
	Slot int    `json:"slot"` // position at launch, which is its rank in generation 1
	PID  int    `json:"pid"`
	// Fixed means that the member's program cannot continue with a different set of ranks. The member registers
	// again if this changes.
	Fixed bool `json:"fixed,omitempty"`
	// FixedSize means that the member's program can continue with other ranks, but not with another number of them.
	FixedSize bool `json:"fixed_size,omitempty"`
	// Gang means that the member's program manages its own training state, and registers only to report its steps.
	// The launcher handles failures, stops and restarts as for a program that does not use the worker API.
	Gang bool `json:"gang,omitempty"`
	// KeepRanks means that every rank of the member's program has private state, as in a DDP or FSDP script. The
	// job's size must not change, and a process must keep its rank number (see Policy.KeepRanks).
	KeepRanks bool `json:"keep_ranks,omitempty"`
	// Least is the minimum number of ranks that the member's model needs, because it is partitioned across that
	// many. It is 0 if a single rank holds the model.
	Least int `json:"least,omitempty"`
	// After is set when the member calls worker.Run again, which starts another training phase. It is the ID of the
	// last generation of the previous phase, in which Generation.Done was set.
	After uint64 `json:"after,omitempty"`
	// Phase is the number of worker.Run calls that the member has completed.
	Phase int `json:"phase,omitempty"`
}

// A Generation is a period with fixed membership. Members[r] is rank r. ID 0 means that there is no generation yet.
type Generation struct {
	ID      uint64   `json:"id"`
	Members []Member `json:"members"`
	Why     string   `json:"why"`  // human-readable reason for the change
	Done    bool     `json:"done"` // every rank has finished; this is the last generation of its phase
	// Planned means that all members of the previous generation are alive. They complete a step before this
	// generation starts, and members that are not part of it are released.
	Planned bool `json:"planned,omitempty"`
	// Emergency means that the members do not train. They reconnect only to save their training state in a
	// checkpoint before the job ends.
	Emergency bool `json:"emergency,omitempty"`
}

// State is the observed state of a member.
type State uint8

// The states of a member.
const (
	Registered State = iota // alive and ready to be assigned a rank
	Suspect                 // unreachable from one observer, which is not enough to remove it
	Dead                    // confirmed dead by its parent process or its host
	Leaving                 // about to leave in a planned way
	Finished                // its training function returned without error
)

// A Sighting is one observer's report about the state of a rank's process (a [Member]), such as that it has
// registered or died.
type Sighting struct {
	Member   Member
	By       string // name of the observer, an agent or a member
	State    State
	Since    time.Time // on the clock of the process that calls Next
	Failures int       // number of failures of the member's slot so far
	// Stranded is the ID of the generation in which the member lost its connections to other members, although all
	// of them are alive. It is 0 if that has not happened.
	Stranded uint64
}

// A Policy holds the settings that [Next] applies when it decides a job's membership: the bounds on the world size,
// and how long a new process waits before it is admitted.
type Policy struct {
	Min, Max int           // bounds on the world size; equal for a job of fixed size
	Settle   time.Duration // how long a newcomer must be registered before the job is interrupted to admit it
	// KeepRanks makes survivors keep their rank numbers, and newcomers take those of the ranks that they replace.
	// Min and Max must both be the size of the previous generation, if there is one.
	KeepRanks bool
}

// ErrConflict means that a commit was based on a generation that is not the store's current one.
var ErrConflict = errors.New("rendezvous: generation has moved on")

// A Store holds the sequence of generations.
type Store interface {
	// Commit makes next the current generation if the current ID is still prev.
	Commit(ctx context.Context, prev uint64, next Generation) error
	// Watch blocks until the newest generation's ID is greater than after, and returns that generation. Callers
	// share its members, and must not modify them.
	Watch(ctx context.Context, after uint64) (Generation, error)
}

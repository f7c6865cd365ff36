package sizing

import (
	"fmt"
	"strings"
)

// Upper limits on the number of ranks, the number of pipeline stages and the tensor-parallel degree that a plan
// considers.
const (
	MostRanks  = 1024
	mostStages = 64
	mostParts  = 16
)

// A Division is a parallelism layout. It holds the worker.State fields that determine how a model is parallelized,
// such as the tensor-parallel degree (Split) and the number of pipeline stages.
type Division struct {
	Split           int  `json:"split"`
	Stages          int  `json:"stages"`
	Accumulate      int  `json:"accumulate"`
	Recompute       bool `json:"recompute"`
	ShardOptimizer  bool `json:"shard_optimizer"`
	ShardParameters bool `json:"shard_parameters"`
	ShareState      bool `json:"share_state"`
}

// Fields formats the parallelism layout as the worker.State fields that select it, such as "Split: 2, Recompute:
// true". The result is empty for plain data parallelism.
func (d Division) Fields() string {
	var fields []string
	add := func(set bool, name string, value any) {
		if set {
			fields = append(fields, fmt.Sprintf("%s: %v", name, value))
		}
	}
	add(d.Split > 1, "Split", d.Split)
	add(d.Stages > 1, "Stages", d.Stages)
	add(d.Accumulate > 1 || d.Accumulate == 1 && d.Stages > 1, "Accumulate", d.Accumulate)
	add(d.Recompute, "Recompute", true)
	add(d.sharding() != unsharded, d.sharding().String(), true)
	return strings.Join(fields, ", ")
}

// A sharding is a way to keep data-parallel replicas from each holding the whole training state. The constants are
// ordered from the simplest to the most intricate.
type sharding int

const (
	unsharded sharding = iota
	shardOptimizer
	shareState
	shardParameters
)

// String returns the name of the worker.State field, or "" for unsharded.
func (s sharding) String() string {
	return [...]string{"", "ShardOptimizer", "ShareState", "ShardParameters"}[s]
}

func (d Division) sharding() sharding {
	switch {
	case d.ShardParameters:
		return shardParameters
	case d.ShareState:
		return shareState
	case d.ShardOptimizer:
		return shardOptimizer
	}
	return unsharded
}

// withSharding returns d with the field for s set, and the other sharding fields cleared.
func (d Division) withSharding(s sharding) Division {
	d.ShardOptimizer, d.ShareState, d.ShardParameters = s == shardOptimizer, s == shareState, s == shardParameters
	return d
}

// plain reports whether every rank holds the whole training state.
func (d Division) plain() bool { return d.ranks() == 1 && d.sharding() == unsharded }

// MicroBatches returns the number of micro-batches per step (the effective State.Accumulate) for a replica whose
// batch has the given number of rows. asked is the program's value, or 0 for the default. With m micro-batches, a
// pipeline of p stages idles (p−1)/(m+p−1) of the time, which is below a fifth for m = 4p.
func MicroBatches(asked, stages, rows int) int {
	if asked > 0 || stages <= 1 {
		return max(asked, 1)
	}
	return stages * min(max(rows/stages, 1), 4)
}

// ranks returns the number of ranks per replica.
func (d Division) ranks() int { return d.Split * d.Stages }

// uses reports whether model replicas of a given size fit a job with at most an eighth of its ranks left over. The
// arguments are the number of ranks in one replica and in the job.
func uses(replica, ranks int) bool { return replica <= ranks && ranks%replica <= ranks/8 }

// Splits returns the tensor-parallel degrees to consider, in increasing order. They are 1, the degree that the
// training program sets (own), and divisors of the number of ranks per host.
func (r Request) Splits(own int) (all []int) {
	for parts := 1; parts <= max(own, min(r.OnHost, mostParts)); parts++ {
		if parts == 1 || parts == own || parts <= mostParts && r.OnHost%parts == 0 && uses(parts, r.Ranks) {
			all = append(all, parts)
		}
	}
	return all
}

// Stages returns the numbers of pipeline stages to consider for a given tensor-parallel degree (parts), in
// increasing order. They include the number that the training program sets (own).
func (r Request) Stages(parts, own int) (all []int) {
	for stages := 1; stages <= max(own, mostStages); stages++ {
		even := r.Ranks%(parts*stages) == 0 || stages <= 8 && uses(parts*stages, r.Ranks)
		if stages == 1 || stages == own || stages <= mostStages && even {
			all = append(all, stages)
		}
	}
	return all
}

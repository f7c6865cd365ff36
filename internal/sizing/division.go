package sizing

import (
	"fmt"
	"strings"
)

// Limits of the search.
const (
	MostRanks  = 1024
	mostStages = 64
	mostParts  = 16
)

// A Division holds the worker.State fields that determine how a model is parallelized.
type Division struct {
	Split          int  `json:"split"`
	Stages         int  `json:"stages"`
	Accumulate     int  `json:"accumulate"`
	Recompute      bool `json:"recompute"`
	ShardOptimizer bool `json:"shard_optimizer"`
}

// Fields formats the division as worker.State fields. It is empty for plain data parallelism.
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
	add(d.ShardOptimizer, "ShardOptimizer", true)
	return strings.Join(fields, ", ")
}

// MicroBatches returns the effective State.Accumulate for a per-replica batch of rows rows. asked is the program's
// value, or 0. With m micro-batches, a pipeline of p stages idles (p−1)/(m+p−1) of the time, which is below a fifth
// for m = 4p.
func MicroBatches(asked, stages, rows int) int {
	if asked > 0 || stages <= 1 {
		return max(asked, 1)
	}
	return stages * min(max(rows/stages, 1), 4)
}

// ranks returns the number of ranks per replica.
func (d Division) ranks() int { return d.Split * d.Stages }

// uses reports whether replicas of the given size leave at most an eighth of the ranks as spares.
func uses(replica, ranks int) bool { return replica <= ranks && ranks%replica <= ranks/8 }

// Splits returns the tensor-parallel degrees to consider, in increasing order: 1, the program's own, and divisors
// of the ranks per host.
func (r Request) Splits(own int) (all []int) {
	for parts := 1; parts <= max(own, min(r.OnHost, mostParts)); parts++ {
		if parts == 1 || parts == own || parts <= mostParts && r.OnHost%parts == 0 && uses(parts, r.Ranks) {
			all = append(all, parts)
		}
	}
	return all
}

// Stages returns the stage counts to consider for a tensor-parallel degree, in increasing order.
func (r Request) Stages(parts, own int) (all []int) {
	for stages := 1; stages <= max(own, mostStages); stages++ {
		even := r.Ranks%(parts*stages) == 0 || stages <= 8 && uses(parts*stages, r.Ranks)
		if stages == 1 || stages == own || stages <= mostStages && even {
			all = append(all, stages)
		}
	}
	return all
}

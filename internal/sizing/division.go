package sizing

import (
	"fmt"
	"strings"
)

// Bounds on what is tried.
const (
	MostRanks  = 1024
	mostStages = 64
	mostParts  = 16
)

// Division is the fields of a worker.State that say how ranks share a model.
type Division struct {
	Split          int  `json:"split"`
	Stages         int  `json:"stages"`
	Accumulate     int  `json:"accumulate"`
	Recompute      bool `json:"recompute"`
	ShardOptimizer bool `json:"shard_optimizer"`
}

// Fields is the division as a program writes it. It is empty for plain replicas.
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

// MicroBatches is State.Accumulate for a replica's share of so many rows, where a program has asked for so
// many, or for 0. A pipeline of p stages idles (p−1)/(m+p−1) of the time, which is below a fifth with 4p.
func MicroBatches(asked, stages, rows int) int {
	if asked > 0 || stages <= 1 {
		return max(asked, 1)
	}
	return stages * min(max(rows/stages, 1), 4)
}

// ranks is how many hold one replica.
func (d Division) ranks() int { return d.Split * d.Stages }

// uses reports whether replicas of so many ranks leave at most an eighth of a job's as spares.
func uses(replica, ranks int) bool { return replica <= ranks && ranks%replica <= ranks/8 }

// Splits are the numbers of parts that are worth describing, in rising order: 1, the program's own, and
// those that share out a host's ranks.
func (r Request) Splits(own int) (all []int) {
	for parts := 1; parts <= max(own, min(r.OnHost, mostParts)); parts++ {
		if parts == 1 || parts == own || parts <= mostParts && r.OnHost%parts == 0 && uses(parts, r.Ranks) {
			all = append(all, parts)
		}
	}
	return all
}

// Stages are the numbers of stages that are worth trying with so many parts, in rising order.
func (r Request) Stages(parts, own int) (all []int) {
	for stages := 1; stages <= max(own, mostStages); stages++ {
		even := r.Ranks%(parts*stages) == 0 || stages <= 8 && uses(parts*stages, r.Ranks)
		if stages == 1 || stages == own || stages <= mostStages && even {
			all = append(all, stages)
		}
	}
	return all
}

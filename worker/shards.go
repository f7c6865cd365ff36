package worker

import "github.com/gorun-ml/gorun/internal/control"

// shards returns the parts of a partitioned state that this rank holds, so that the launcher knows which ranks hold
// the only copy of a part. It returns nil if the rank has the full state. A rank with State.ShareState counts as
// having the full state, because the host's shared memory lasts as long as any rank maps it.
func (st *State) shards() []control.Shard {
	switch h := st.held.(type) {
	case *roles:
		return shardsOf(h.count(), func(role int) bool { return role == h.role || h.copies[role] != nil })
	case *sharded:
		return h.shards()
	case *fsdpState:
		return h.shards()
	case *tables:
		held := []control.Shard{{}}
		for _, share := range h.shares {
			held = append(held, shardOf(share.part, share.parts))
		}
		return held
	}
	return nil
}

// shards returns the optimizer shards that this rank holds, as ranges within [0, 1], where that interval stands for
// all parameters. The parameters are ordered as they were assigned to ranks, so that a rank's shards merge into few
// ranges.
func (d *sharded) shards() []control.Shard {
	return shardsOf(len(d.order), func(i int) bool { return d.parts[d.order[i]].optimizer != nil })
}

// shardOf returns the i-th of n equal parts of the state, as a range within [0, 1].
func shardOf(i, n int) control.Shard {
	return control.Shard{From: float64(i) / float64(n), To: float64(i+1) / float64(n)}
}

// shardsOf divides the state into n equal parts and returns the ranges of the parts for which has is true, with
// adjacent parts merged. The first element may be an empty range, so that a rank that holds nothing is not mistaken
// for a full replica.
func shardsOf(n int, has func(i int) bool) []control.Shard {
	held := []control.Shard{{}}
	for i := range n {
		switch s, last := shardOf(i, n), &held[len(held)-1]; {
		case !has(i):
		case last.To == s.From:
			last.To = s.To
		default:
			held = append(held, s)
		}
	}
	return held
}

package replica

import "cmp"

// Position is the end of a member's log. It is zero for a member that was never added.
type Position struct {
	Term, Index uint64
	Voters      []string
}

// Compare is above 0 if p is the newer log, as raft's elections have it.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Term, o.Term), cmp.Compare(p.Index, o.Index))
}

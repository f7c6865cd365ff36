package replica

import "cmp"

// A Position identifies the last entry of a member's log. It is zero for a member that was never added.
type Position struct {
	Term, Index uint64
	Voters      []string
}

// Compare returns a positive number if p is more up to date than o, by the rule that Raft uses in elections.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Term, o.Term), cmp.Compare(p.Index, o.Index))
}

package replica

import "testing"

// The sole survivor of three members recovers with all its entries, each exactly once, whether it was the leader or
// a follower.
func TestTheSurvivorRecovers(t *testing.T) {
	for _, led := range []bool{true, false} {
		n := newNetwork(t)
		members := startMembers(t, n, "a", "b", "c")
		survivor := propose(t, members, "before")
		same(t, 1, slice(members)...)
		if !led {
			survivor = slice(without(members, survivor.name))[0]
		}
		for _, m := range without(members, survivor.name) {
			m.stop(t)
		}
		eventually(t, "nobody leads", func() bool { return survivor.Leader() == "" })
		l := n.listen(t, "d")
		standby := startMember(t, n, Config{Self: "d", Listener: l})
		if err := standby.Recover(); !says(err, "has no state") {
			t.Errorf("a member that was never added recovers: %v", err)
		}
		if err := survivor.Recover(); err != nil {
			t.Fatal(err)
		}
		members = map[string]*member{survivor.name: survivor}
		propose(t, members, "after")
		add(t, members, "d", l.Addr().String())
		same(t, 2, survivor, standby)
		if voters := survivor.Position().Voters; len(voters) != 2 {
			t.Errorf("%q vote, want %s and d", voters, survivor.name)
		}
	}
}

package launcher

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTheNextChangeOfKeepers(t *testing.T) {
	for _, x := range []struct{ what, voters, learners, living, hosts, add, remove string }{
		{"all is well", "a b c", "", "a b c d", "a b c d", "", ""},
		{"one has died", "a b c", "", "a c d e", "a b c d e", "d e", ""},
		{"its successor votes", "a b c d", "", "a c d", "a b c d", "", "b"},
		{"it has no successor", "a b c", "", "a c", "a b c", "", ""},
		{"it was only slow, and has a successor", "a b c d", "", "a b c d", "a b c d", "", "d"},
		{"that successor is on its host", "a b b~1 c", "", "a b b~1 c", "a b c", "", "b~1"},
		{"the only other one is beside a voter", "a b", "", "a b b~1", "a b c", "", ""},
		{"a host is drained", "a b c", "", "a b c d", "a b d", "d", ""},
		{"the leader's host is drained", "a b c d", "", "a b c d", "b c d", "", "a"},
		{"the dead go before the drained", "a b c d", "", "a b d", "a c d", "", "c"},
		{"one was added by half", "a b", "c", "a b c", "a b c", "c", ""},
		{"and has died since", "a b", "c", "a b d", "a b c d", "", "c"},
		{"or is not needed any more", "a b c", "d", "a b c d", "a b c d", "", "d"},
	} {
		f := strings.Fields
		add, remove := raftMembers{"a", 3, f(x.voters), f(x.learners), f(x.living), f(x.hosts)}.next()
		if !slices.Equal(add, f(x.add)) || remove != x.remove {
			t.Errorf("%s: adds %v and removes %q, want [%s] and %q", x.what, add, remove, x.add, x.remove)
		}
	}
}

// From any half-finished state that earlier leaders may leave, membership changes converge on the best available
// voters.
func TestKeepersSettleFromAnyState(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	some := func(all ...string) []string {
		return slices.DeleteFunc(all, func(string) bool { return r.IntN(3) == 0 })
	}
	others := func() []string { return some("a~1", "b", "b~1", "c", "d", "e") }
	for range 20000 {
		s := raftMembers{self: "a", size: 3, voters: append([]string{"a"}, others()...), living: append(others(), "a"), hosts: some("a", "b", "c", "d", "e")}
		s.learners = slices.DeleteFunc(others(), func(name string) bool { return slices.Contains(s.voters, name) })
		first := s
		for n := 0; ; n++ {
			add, remove := s.next()
			if len(add) == 0 && remove == "" {
				break
			}
			if n == 2*maxReplicas {
				t.Fatalf("%+v: still changes at %+v", first, s)
			}
			s.voters = without(s.voters, remove)
			if len(add) > 0 {
				remove = add[r.IntN(len(add))]
				s.voters = append(s.voters, remove)
				slices.Sort(s.voters)
			}
			s.learners = without(s.learners, remove)
		}
		good := func(names []string) int {
			hosts := map[string]bool{}
			for _, name := range names {
				if slices.Contains(s.living, name) && slices.Contains(s.hosts, hostOfReplica(name)) {
					hosts[hostOfReplica(name)] = true
				}
			}
			return len(hosts)
		}
		if len(s.voters) > 3 || len(s.learners) > 0 || good(s.voters) != min(good(s.living), 3) {
			t.Fatalf("%+v: has settled at %+v", first, s)
		}
	}
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(o string) bool { return o == name })
}

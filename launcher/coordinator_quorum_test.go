package launcher

import (
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/replica"
)

func TestWhoGoesOnWithoutAQuorum(t *testing.T) {
	type hosts = map[string]Presence
	at := func(name string, term, index uint64, more ...string) replicaStatus {
		return replicaStatus{Name: name, Log: replica.Position{Term: term, Index: index, Voters: append(more, "a", "b", "c~1")}}
	}
	c, standby, one := at("c~1", 2, 9), replicaStatus{Name: "d"}, Presence{Keepers: 1}
	for _, x := range []struct {
		what   string
		roll   []replicaStatus
		census hosts
		want   string
	}{
		{"two have died", []replicaStatus{c}, hosts{"a": {}, "b": {}, "c": one, "d": {}}, "c~1"},
		{"a standby lives", []replicaStatus{c, standby}, hosts{"a": {}, "b": {}, "c": one, "d": one}, "c~1"},
		{"two of four live", []replicaStatus{at("c~1", 3, 8, "d"), at("d", 2, 9, "d")}, hosts{"a": {}, "b": {}, "c": one, "d": one}, "c~1"},
		{"only a standby lives", []replicaStatus{standby}, hosts{"a": {}, "b": {}, "c": {}, "d": one}, ""},
		{"a quorum lives", []replicaStatus{c, at("b", 2, 9)}, hosts{"a": {}, "b": one, "c": one, "d": {}}, ""},
		{"one stands still", []replicaStatus{c}, hosts{"a": {}, "b": one, "c": one, "d": {}}, ""},
		{"a voter's host is cut off", []replicaStatus{c}, hosts{"a": {}, "c": one, "d": {}}, ""},
		{"another host is cut off", []replicaStatus{c}, hosts{"a": {}, "b": {}, "c": one}, ""},
		{"a new host has a keeper", []replicaStatus{c}, hosts{"a": {}, "b": {}, "c": one, "d": {}, "e": one}, ""},
		{"another is led", []replicaStatus{c, {Name: "d", Led: true}}, hosts{"a": {}, "b": {}, "c": one, "d": one}, ""},
		{"ranks may live", []replicaStatus{c}, hosts{"a": {Slots: 1}, "b": {}, "c": one, "d": {}}, ""},
		{"the job has ended", []replicaStatus{c}, hosts{"a": {Ended: true}, "b": {}, "c": one, "d": {}}, ""},
		{"nobody answers", nil, hosts{"d": {}}, ""},
	} {
		if got := heir(x.roll, x.census, []string{"d"}); got != x.want {
			t.Errorf("%s: %q goes on, want %q", x.what, got, x.want)
		}
	}
}

func TestWhatAStandbyWaitsFor(t *testing.T) {
	log := replica.Position{Term: 1, Index: 9}
	for _, x := range []struct {
		what          string
		roll          []replicaStatus
		member, ended bool
	}{
		{"the job runs", []replicaStatus{{Name: "a", Log: log}, {Name: "d"}}, true, false},
		{"it has ended", []replicaStatus{{Name: "a", Log: log, Ended: true}, {Name: "d"}}, true, true},
		{"two standbys are left", []replicaStatus{{Name: "d"}, {Name: "e"}}, false, false},
	} {
		if member, ended := awaited(x.roll); member != x.member || ended != x.ended {
			t.Errorf("%s: a member is left: %v, ended: %v; want %v and %v", x.what, member, ended, x.member, x.ended)
		}
	}
}

package jobstore

import (
	"slices"
	"strings"
	"testing"
)

// record returns a report with one stored copy of job "j". Host names are single letters.
func record(attempt int, index uint64, voters, next string) Report {
	return Report{Copies: []Copy{{Record: Record{ID: "j", Attempt: attempt, Index: index, Voters: strings.Split(voters, ""), Next: strings.Split(next, "")}}}}
}

func live(r Report, member bool) Report {
	c := r.Copies[0]
	c.Live, c.Member = true, member
	return Report{Copies: []Copy{c}}
}

func TestAssess(t *testing.T) {
	abc := record(0, 5, "abc", "")
	for _, c := range []struct {
		name    string
		reports map[string]Report
		want    State
	}{
		{"one of three", map[string]Report{"a": abc}, Unknown},
		{"two of three", map[string]Report{"a": abc, "c": abc}, Interrupted},
		{"a voter and a standby", map[string]Report{"a": abc, "d": abc}, Unknown},
		{"a keeper lives", map[string]Report{"a": abc, "b": abc, "c": live(abc, true)}, Running},
		{"only a standby lives", map[string]Report{"a": abc, "b": abc, "d": live(abc, false)}, Interrupted},
		{"a keeper of an earlier attempt lives", map[string]Report{"a": record(1, 1, "abc", ""), "b": record(1, 1, "abc", ""), "c": live(abc, true)}, Interrupted},
		{"one host saw the end", map[string]Report{"a": abc, "b": abc, "c": {Ended: []string{"j"}}}, Ended},
		{"another job has ended", map[string]Report{"a": abc, "b": abc, "c": {Ended: []string{"k"}}}, Interrupted},
		{"a wiped host doesn't vote", map[string]Report{"a": abc, "b": {}}, Unknown},
		{"most hosts are wiped", map[string]Report{"a": abc, "b": {}, "c": {}}, Lost},
		{"the last voter after a shutdown is missing", map[string]Report{"a": abc, "b": record(0, 7, "bc", "")}, Unknown},
		{"it is back", map[string]Report{"c": record(0, 8, "c", "")}, Interrupted},
		{"an attempt failed before its new keepers wrote", map[string]Report{"a": {}, "c": record(1, 0, "c", "abc")}, Interrupted},
	} {
		if got := Assess("j", c.reports).State; got != c.want {
			t.Errorf("%s: state %d, want %d", c.name, got, c.want)
		}
	}
}

// The power fails while the voters change, and the hosts return in two groups that can't reach each other.
func TestAtMostOneGroupResumes(t *testing.T) {
	old := record(0, 5, "abc", "")
	for name, disks := range map[string]map[string]Report{
		"steady":                    {"a": old, "b": old, "c": old, "d": old, "e": old},
		"a voter is added":          {"a": old, "b": old, "c": record(0, 6, "abcd", ""), "d": record(0, 6, "abcd", ""), "e": {}},
		"a voter is replaced":       {"a": old, "b": record(0, 6, "abcd", ""), "c": record(0, 7, "bcd", ""), "d": record(0, 7, "bcd", ""), "e": old},
		"all agents shut down":      {"a": old, "b": record(0, 6, "bc", ""), "c": record(0, 7, "c", ""), "d": old, "e": {}},
		"an attempt starts":         {"a": record(1, 0, "abc", "abd"), "b": old, "c": old, "d": record(1, 0, "abc", "abd"), "e": {}},
		"an attempt has just begun": {"a": record(1, 3, "abd", ""), "b": record(1, 0, "abc", "abd"), "c": old, "d": record(1, 3, "abd", ""), "e": {}},
	} {
		if a := Assess("j", disks); a.State != Interrupted {
			t.Errorf("%s: state %d with all hosts, want Interrupted", name, a.State)
		}
		for split := range 1 << len(disks) {
			groups := [2]map[string]Report{{}, {}}
			for i, host := range strings.Split("abcde", "") {
				groups[split>>i&1][host] = disks[host]
			}
			a, b := Assess("j", groups[0]), Assess("j", groups[1])
			if a.State == Interrupted && b.State == Interrupted {
				t.Errorf("%s: both %v and %v resume", name, a.Quorum, b.Quorum)
			}
			if slices.ContainsFunc(a.Quorum, func(host string) bool { _, answers := groups[0][host]; return !answers }) {
				t.Errorf("%s: quorum %v has a host that doesn't answer", name, a.Quorum)
			}
		}
	}
}

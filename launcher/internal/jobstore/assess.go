package jobstore

import (
	"cmp"
	"maps"
	"slices"
)

// State is the state of a detached job, as inferred from the records that its coordinator replicas stored on their
// hosts.
type State int

// The states of a detached job. A voter is a host that ran a voting coordinator replica.
const (
	Running     State = iota // a coordinator replica that has the job's state is alive
	Ended                    // some host has recorded that the job ended permanently
	Unknown                  // too few voters respond, so the job may be running on the rest
	Interrupted              // no coordinator is running, and a majority of voters have a record
	Lost                     // all voters respond, but most have lost their record
)

// An Assessment is the conclusion that Assess draws from all hosts' records of one detached job: whether it is
// running, has ended or can resume.
type Assessment struct {
	Record // the newest record
	State  State

	Holders []string // hosts that have a copy of the record, sorted
	Busy    bool     // some coordinator is alive, possibly a standby or from an earlier attempt
	Missing []string // voters that did not respond
	Absent  bool     // a voter, or a host that may have ranks, did not respond
	Quorum  []string // hosts on which coordinators must start to resume an Interrupted job
}

// AssessAll assesses every detached job that appears in the hosts' reports, and returns the results with the oldest
// job first.
func AssessAll(reports map[string]Report) (all []Assessment) {
	ids := map[string]bool{}
	for _, r := range reports {
		for _, c := range r.Copies {
			ids[c.ID] = true
		}
	}
	for id := range ids {
		all = append(all, Assess(id, reports))
	}
	slices.SortFunc(all, func(a, b Assessment) int { return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.ID, b.ID)) })
	return all
}

// Assess compares the hosts' records of the detached job with the given ID to determine its state. reports maps the
// name of each host that responded to its report.
func Assess(id string, reports map[string]Report) (a Assessment) {
	var copies []Copy
	ended := false
	for _, host := range slices.Sorted(maps.Keys(reports)) {
		r := reports[host]
		ended = ended || slices.Contains(r.Ended, id)
		if i := slices.IndexFunc(r.Copies, func(c Copy) bool { return c.ID == id }); i >= 0 {
			copies, a.Holders = append(copies, r.Copies[i]), append(a.Holders, host)
		}
	}
	if len(copies) == 0 {
		return Assessment{State: Ended}
	}
	a.Record = slices.MaxFunc(copies, func(a, b Copy) int { return compare(a.Record, b.Record) }).Record
	running := false
	for _, c := range copies {
		a.Begun, a.StoppedBy, a.Verdict = a.Begun || c.Begun, cmp.Or(a.StoppedBy, c.StoppedBy), cmp.Or(a.Verdict, c.Verdict)
		a.Busy = a.Busy || c.Live
		running = running || c.Live && c.Member && c.Attempt == a.Attempt
	}
	silent := func(host string) bool {
		_, answers := reports[host]
		return !answers
	}
	// A voter without a copy does not count, because it may have forgotten that the job ended. A host in Next
	// counts regardless, because it may never have had a copy.
	voters := slices.DeleteFunc(slices.Clone(a.Voters), func(host string) bool { return !slices.Contains(a.Holders, host) })
	next := slices.DeleteFunc(slices.Clone(a.Next), silent)
	a.Missing = slices.DeleteFunc(union(a.Voters, a.Next), func(host string) bool { return !silent(host) })
	a.Absent = len(a.Missing) > 0 || slices.ContainsFunc(a.Hosts, silent)
	switch {
	case ended:
		a.State = Ended
	case running:
		a.State = Running
	case 2*len(voters) > len(a.Voters) && (len(a.Next) == 0 || 2*len(next) > len(a.Next)):
		a.State, a.Quorum = Interrupted, union(voters, next)
	case len(a.Missing) > 0:
		a.State = Unknown
	default:
		a.State = Lost
	}
	return a
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

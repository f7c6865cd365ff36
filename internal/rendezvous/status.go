package rendezvous

import "cmp"

// summarize merges the observers' reports (sightings) into one status per member. The result does not depend on
// their order.
//
// Dead and Leaving are final, regardless of who reports them and when, because an ID names a single incarnation of
// a process. For the other states, each observer's newest report counts, and ties go to the worse state. If one
// observer reports Suspect, that overrides Registered from all others, until the same observer retracts it. The
// caller must drop the reports of observers that have exited.
func summarize(seen []Sighting) map[string]memberStatus {
	type view struct{ member, by string }
	newest := make(map[view]Sighting)
	known := make(map[string]memberStatus)
	record := make(map[string]Sighting) // the first registration
	for _, s := range seen {
		id := s.Member.ID
		if id == "" {
			continue
		}
		k, met := known[id]
		if !met {
			k = memberStatus{member: s.Member, state: Registered}
		}
		k.failures = max(k.failures, s.Failures)
		k.stranded = max(k.stranded, s.Stranded)
		if final(s.State) && weight(s.State) > weight(k.state) {
			k.state = s.State
		}
		known[id] = k

		v := view{id, s.By}
		if n, met := newest[v]; !met || later(s, n) {
			newest[v] = s
		}
		if s.State == Registered {
			if r, met := record[id]; !met || earlier(s, r) {
				record[id] = s
			}
		}
	}
	registered := make(map[string]bool)
	for v, s := range newest {
		k := known[v.member]
		if s.State == Registered {
			registered[v.member] = true
			if s.Since.After(k.since) {
				k.since = s.Since
			}
		}
		if weight(s.State) > weight(k.state) {
			k.state = s.State
		}
		known[v.member] = k
	}
	for id, k := range known {
		if r, met := record[id]; met {
			k.member = r.Member
		}
		if k.state == Registered && !registered[id] {
			k.state = Suspect // observed, but not registered
		}
		known[id] = k
	}
	return known
}

func final(s State) bool { return s == Dead || s == Leaving }

// weight orders the states by severity.
func weight(s State) int {
	switch s {
	case Registered:
		return 0
	case Suspect:
		return 1
	case Finished:
		return 2
	case Leaving:
		return 3
	default:
		return 4 // Dead, or an unknown state from a later version
	}
}

func later(a, b Sighting) bool {
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(weight(a.State), weight(b.State))) > 0
}

// earlier reports whether registration a precedes registration b of the same member. It compares times first, and
// breaks ties so that the order is total.
func earlier(a, b Sighting) bool {
	x, y := a.Member, b.Member
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(x.Host, y.Host), cmp.Compare(x.Addr, y.Addr),
		cmp.Compare(x.Slot, y.Slot), cmp.Compare(x.PID, y.PID)) < 0
}

package rendezvous

import "fmt"

// A Delta describes a generation by its difference from an earlier one, the base. Its size depends on the number of
// members that have changed, and not on the size of the job.
type Delta struct {
	Base uint64     `json:"base"` // ID of the base; 0 if the delta lists all members
	Head Generation `json:"head"` // the generation without its members
	Runs []Run      `json:"runs"`
}

// A Run is a sequence of consecutive members: ranks [From, To) of the base, followed by the members in New.
type Run struct {
	From int      `json:"from,omitempty"`
	To   int      `json:"to,omitempty"`
	New  []Member `json:"new,omitempty"`
}

// Diff returns the delta that turns base into next.
func Diff(base, next Generation) Delta {
	d := Delta{Base: base.ID, Head: next}
	d.Head.Members = nil
	ranks := base.Ranks()
	for _, m := range next.Members {
		r, kept := ranks[m.ID]
		kept = kept && base.Members[r] == m
		if n := len(d.Runs); n == 0 || kept && (d.Runs[n-1].To != r || d.Runs[n-1].New != nil) {
			d.Runs = append(d.Runs, Run{From: r, To: r})
		}
		if run := &d.Runs[len(d.Runs)-1]; kept {
			run.To++
		} else {
			run.New = append(run.New, m)
		}
	}
	return d
}

// Apply returns the generation that d describes. base is ignored if d lists all members.
func (d Delta) Apply(base Generation) (Generation, error) {
	if d.Base == 0 {
		base = Generation{}
	}
	if d.Base != base.ID {
		return Generation{}, fmt.Errorf("rendezvous: generation %d is given relative to %d instead of %d", d.Head.ID, d.Base, base.ID)
	}
	kept, added := 0, 0
	for _, run := range d.Runs {
		kept, added = kept+run.To-run.From, added+len(run.New)
		if run.From < 0 || run.From > run.To || run.To > len(base.Members) || kept > len(base.Members) {
			return Generation{}, fmt.Errorf("rendezvous: generation %d keeps ranks %d to %d of generation %d, which has %d",
				d.Head.ID, run.From, run.To-1, base.ID, len(base.Members))
		}
	}
	g := d.Head
	g.Members = make([]Member, 0, kept+added)
	for _, run := range d.Runs {
		g.Members = append(append(g.Members, base.Members[run.From:run.To]...), run.New...)
	}
	return g, nil
}

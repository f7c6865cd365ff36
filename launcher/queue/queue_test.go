package queue

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// order formats the queue. It lists each ticket with its reserved slots, followed by ! if it may start.
func order(turns []Turn, open []Host) string {
	var all []string
	for _, t := range turns {
		kept := 0
		for _, n := range t.Kept {
			kept += n
		}
		s := fmt.Sprint(t.ID, ":", kept)
		if t.Now {
			s += "!"
		}
		all = append(all, s)
	}
	free := 0
	for _, h := range open {
		free += h.Free
	}
	return strings.Join(all, " ") + fmt.Sprint(" open:", free)
}

func TestLine(t *testing.T) {
	h := func(name string, slots, free int) Host { return Host{Name: name, Slots: slots, Free: free} }
	gpu := Host{Name: "g1", Slots: 4, Free: 4, Labels: map[string]string{"gpu": "h100"}}
	for _, c := range []struct {
		name    string
		hosts   []Host
		holds   []Hold
		uses    []Use
		tickets []Ticket
		want    string
	}{
		{"nobody waits", []Host{h("h1", 4, 3)}, nil, nil, nil, " open:3"},
		{"who has waited longest", []Host{h("h1", 8, 5)}, nil, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 4, Waited: time.Minute}, {ID: "b", User: "bob", Slots: 2, Waited: time.Hour / 2},
		}, "b:2! a:3 open:0"},
		{"who has fewer slots", []Host{h("h1", 8, 4)}, []Hold{{User: "bob", Slots: 4, Host: "h1"}}, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 4, Waited: time.Minute}, {ID: "b", User: "bob", Slots: 2, Waited: time.Hour / 2},
		}, "a:4! b:0 open:0"},
		{"users take turns", []Host{h("h1", 8, 3)}, nil, nil, []Ticket{
			{ID: "a1", User: "ann", Slots: 1, Waited: 9 * time.Minute},
			{ID: "a2", User: "ann", Slots: 1, Waited: 8 * time.Minute},
			{ID: "a3", User: "ann", Slots: 1, Waited: 7 * time.Minute},
			{ID: "b", User: "bob", Slots: 1, Waited: time.Minute},
		}, "a1:1! b:1! a2:1! a3:0 open:0"},
		{"a large job doesn't starve", []Host{h("h1", 4, 3), h("h2", 4, 2)}, nil, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 8, Waited: time.Minute}, {ID: "b", User: "bob", Slots: 1, Waited: time.Second},
		}, "a:5 b:0 open:0"},
		{"other hosts are for others", []Host{h("h1", 4, 4), gpu}, nil, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 3, On: []string{"gpu=h100"}, Waited: time.Minute}, {ID: "b", User: "bob", Slots: 4},
		}, "a:3! b:4! open:1"},
		{"what never fits holds up nobody", []Host{h("h1", 4, 4)}, nil, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 5, Waited: time.Minute}, {ID: "b", User: "bob", Slots: 4},
		}, "a:0 b:4! open:0"},
		{"a drained host has none", []Host{h("h1", 0, 0), h("h2", 2, 2)}, nil, nil, []Ticket{{ID: "a", Slots: 2}}, "a:2! open:0"},
		{"shares are those of its hosts", []Host{h("h1", 4, 0), gpu}, []Hold{{User: "ann", Slots: 4, Host: "h1"}, {User: "bob", Slots: 1, Host: "g1"}}, nil, []Ticket{
			{ID: "a", User: "ann", Slots: 4, On: []string{"gpu=h100"}}, {ID: "b", User: "bob", Slots: 2, On: []string{"gpu=h100"}, Waited: time.Hour},
		}, "a:4! b:0 open:0"},
		{"what users had counts", []Host{h("h1", 4, 4)}, nil, []Use{{User: "ann", Time: time.Hour, Host: "h1"}}, []Ticket{
			{ID: "a", User: "ann", Slots: 4, Waited: time.Hour}, {ID: "b", User: "bob", Slots: 4},
		}, "b:4! a:0 open:0"},
		{"the same second", []Host{h("h1", 1, 1)}, nil, nil, []Ticket{
			{ID: "b", User: "bob", Slots: 1, Waited: 900 * time.Millisecond}, {ID: "a", User: "ann", Slots: 1, Waited: 100 * time.Millisecond},
		}, "a:1! b:0 open:0"},
	} {
		turns, open := Line(c.hosts, c.holds, c.uses, c.tickets)
		if got := order(turns, open); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// A ticket with Spread reserves slots on all hosts.
func TestSpread(t *testing.T) {
	turns, _ := Line([]Host{{Name: "h1", Slots: 4, Free: 4}, {Name: "h2", Slots: 4, Free: 4}}, nil, nil, []Ticket{{ID: "a", Slots: 4, Spread: true}})
	if kept := turns[0].Kept; kept["h1"] != 2 || kept["h2"] != 2 {
		t.Errorf("kept %v, want 2 on each", kept)
	}
}

func TestWhatIsSaid(t *testing.T) {
	for want, turn := range map[string]Turn{
		"waits for 8 slots: 3 of 16 are free; second of 3 in the queue":                                {Ticket: Ticket{Slots: 8}, Place: 2, Of: 3, Free: 3, Most: 16},
		"waits for 1 slot: 0 of 16 are free":                                                           {Ticket: Ticket{Slots: 1}, Place: 1, Of: 1, Most: 16},
		"waits for 2 slots: 3 of 16 are free, but reserved for other jobs; 12th of 12 in the queue":    {Ticket: Ticket{Slots: 2}, Place: 12, Of: 12, Free: 3, Most: 16},
		"waits for 32 slots: there are 16: it starts once more hosts join":                             {Ticket: Ticket{Slots: 32}, Place: 1, Of: 1, Free: 3, Most: 16},
		"waits for 2 slots: no available host has the label a=b: it starts once such a host joins":     {Ticket: Ticket{Slots: 2, On: []string{"a=b"}}, Place: 1, Of: 1},
		"waits for 2 slots: 1 of 4 on hosts that have the label a=b are free; 21st of 21 in the queue": {Ticket: Ticket{Slots: 2, On: []string{"a=b"}}, Place: 21, Of: 21, Free: 1, Most: 4},
	} {
		if got := turn.String(); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

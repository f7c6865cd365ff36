package control

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// Flights tolerates spares and ranks of older releases, which do not respond, and records that exceed one message.
func TestFlights(t *testing.T) {
	j := startJob(t)
	v := j.visit(j.addr)
	j.dial("old")
	if got, err := v.Flights(t.Context(), 1, time.Hour); len(got) > 0 || err != nil {
		t.Fatalf("where no rank listens: %d records, %v", len(got), err)
	}
	why := strings.Repeat("x", 2*MaxMessage)
	for _, f := range []*Flight{nil, {Head: FlightHead{Rank: 1, Why: why}}, {Head: FlightHead{Rank: 2, Why: why}}} {
		c := j.dial("new")
		if err := c.ServeFlight(func() *Flight { return f }); err != nil {
			t.Fatal(err)
		}
		if err := c.nc.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	got, err := v.Flights(t.Context(), 2, time.Hour)
	var ranks []int
	for _, f := range got {
		if f.Head.Why == why {
			ranks = append(ranks, f.Head.Rank)
		}
	}
	slices.Sort(ranks)
	if err != nil || !slices.Equal(ranks, []int{1, 2}) {
		t.Errorf("whole records of ranks %v, %v: want those of 1 and 2", ranks, err)
	}
	if _, err := v.Flights(t.Context(), 4, 10*time.Millisecond); err != nil {
		t.Errorf("waiting in vain for silent ranks: %v", err)
	}
}

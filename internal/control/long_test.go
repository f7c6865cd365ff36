package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Responses of any size reach both ranks and command-line clients.
func TestLongAnswers(t *testing.T) {
	j := startJob(t)
	c := j.dial("m0")
	state := make([]string, 40_000) // one entry per rank
	for i := range state {
		state[i] = fmt.Sprintf("rank %d of a host with a name that is rather long", i)
	}
	if err := j.hub.ServePS(func() any { return state }); err != nil {
		t.Fatal(err)
	}
	got, err := c.PS(t.Context())
	if err != nil || len(got) <= MaxMessage || !strings.Contains(string(got), state[len(state)-1]) {
		t.Errorf("the state has %d bytes (%v)", len(got), err)
	}
	v, err := Visit(t.Context(), "j1", j.addr, BrokerSeed(j.secret))
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if seen, err := v.PS(t.Context()); err != nil || string(seen) != string(got) {
		t.Errorf("a command sees %d bytes (%v), want %d", len(seen), err, len(got))
	}

	next := rendezvous.Generation{ID: 1}
	for i := range 20_000 {
		next.Members = append(next.Members, rendezvous.Member{ID: fmt.Sprintf("%d.1", i), Host: "h", Addr: "10.0.0.1:40000", Slot: i})
	}
	if err := j.store.Commit(t.Context(), 0, next); err != nil {
		t.Fatal(err)
	}
	if g, err := c.Watch(t.Context(), 0); err != nil || len(g.Members) != len(next.Members) {
		t.Errorf("a generation of %d members (%v), want %d", len(g.Members), err, len(next.Members))
	}
}

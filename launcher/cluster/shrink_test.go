package cluster

import (
	"path/filepath"
	"testing"
)

func TestAJobAgentGivesSlotsBack(t *testing.T) {
	o := options("h1", "127.0.0.1")
	o.Runtime = filepath.Join(t.TempDir(), "run")
	d := start(t, o)
	c := find(t, d.Addr())
	a, err := c.Start(t.Context(), "h1", 4, []byte(`{"job":"7f3a","host":"h1"}`))
	if err != nil {
		t.Fatal(err)
	}
	// Only the first request has an effect.
	for _, r := range []shrinkRequest{{"7f3a", "h1", 2}, {"7f3a", "h1", 2}, {"7f3a", "h1", 3}, {"9b1c", "h1", 1}, {"7f3a", "h1+0a", 1}} {
		if err := c.Shrink(t.Context(), "h1", r.Job, r.Agent, r.Slots); err != nil || d.own().Free != 2 {
			t.Errorf("after %+v: %d slots are free (%v), want 2", r, d.own().Free, err)
		}
	}
	wants(t, c.Shrink(t.Context(), "h1", "7f3a", "h1", 0), ErrUsage, "want at least 1")
	if all, err := c.Census(t.Context(), "7f3a"); err != nil || all["h1"] != (Presence{Slots: 2}) {
		t.Errorf("the job has %+v (%v), want 2 slots", all, err)
	}
	next := readClaim(d.inherited()[0].claim.path)
	defer next.drop()
	if next.Slots != 2 || next.Agent != "h1" {
		t.Errorf("the next daemon reads %+v, want 2 slots of agent h1", next)
	}
	if err := a.Close(); err != nil || d.own().Free != 4 {
		t.Errorf("after its end %d slots are free (%v), want 4", d.own().Free, err)
	}
}

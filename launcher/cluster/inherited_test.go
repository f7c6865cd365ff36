package cluster

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// own returns the daemon's information about its own host.
func (r *running) own() HostInfo {
	for _, h := range r.status().Hosts {
		if h.Name == r.o.Name {
			return h
		}
	}
	return HostInfo{}
}

// Job agents outlive a killed daemon. The next daemon adopts them: it counts their slots, frees the slots when they
// exit, and stops them when it shuts down.
func TestSlotsAreTrueAfterADaemonWasKilled(t *testing.T) {
	folder, said := filepath.Join(t.TempDir(), "run"), t.TempDir()
	o := options("h1", "127.0.0.1")
	o.Runtime, o.Child = folder, []string{os.Args[0], "process", "lasting"}
	p, addr := startProcess(t, o)
	c := find(t, addr)
	for name, slots := range map[string]int{"first": 2, "second": 1, "keeper": 0} {
		a, err := c.StartLasting(t.Context(), "h1", slots, []byte(filepath.Join(said, name)))
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Leave(); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = p.Wait() // it was killed

	next := start(t, o)
	if h := next.own(); h.Free != 1 || h.Jobs != 3 {
		t.Errorf("%d slots are free and %d job agents run, want 1 and 3", h.Free, h.Jobs)
	}
	_, err := find(t, next.Addr()).Start(t.Context(), "h1", 2, []byte("{}"))
	wants(t, err, ErrSlots, "1 of 4 slots")

	other := options("h2", "127.0.0.2")
	other.Runtime = folder
	if h := start(t, other).own(); h.Free != 4 {
		t.Errorf("another agent of the same host has %d free slots, want its own 4", h.Free)
	}

	for _, one := range next.inherited() {
		if one.claim.Slots == 2 {
			one.signal(syscall.SIGKILL)
		}
	}
	eventually(t, limit, "the slots of a job agent that has ended are free", func() bool { return next.own().Free == 3 })
	next.stop()
	<-next.over
	for _, name := range []string{"second", "keeper"} {
		if got, err := os.ReadFile(filepath.Join(said, name)); err != nil || string(got) != "ended by SIGTERM" {
			t.Errorf("%s, once its host's agent was asked to end: %q, %v", name, got, err)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(folder, "*.claim")); len(left) > 0 {
		t.Errorf("%q are left though all have ended", left)
	}
}

package journal

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// Close does not wait for a follower that has long been idle, and waits only a bounded time for one that stops
// polling.
func TestTheEndWaitsForNobodyWhoSleeps(t *testing.T) {
	out, err := NewOutput(&Sink{W: io.Discard}, &Sink{W: io.Discard}, Manner{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = out.Close() })
	d, err := NewServer(filepath.Join(t.TempDir(), "output"), "j1", out, time.Second, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Backlog.Close)
	d.log(t.Context(), control.LogRequest{Follower: "ann"})
	if d.Followers() != 1 {
		t.Fatalf("%d follow, want 1", d.Followers())
	}
	d.followers["ann"].seen = time.Now().Add(-2 * StayFor)
	if some, _ := d.following(); some {
		t.Error("a follower that has not asked for long is waited for")
	}
	d.followers["ann"] = &follower{seen: time.Now().Add(time.Hour)} // it has just polled but never polls again
	began := time.Now()
	d.Close(job.Verdict{Job: "j1", OK: true})
	if took := time.Since(began); took < StayFor {
		t.Errorf("the end took %v, want %v", took, StayFor)
	}
}

func TestAJobEndsOnce(t *testing.T) {
	log := newEventLog("j1")
	for range 2 {
		log.over(job.Verdict{Job: "j1", OK: true}, time.Now())
	}
	if got := log.read(t.Context(), 0).Events; len(got) != 1 {
		t.Errorf("events %+v, want one", got)
	}
}

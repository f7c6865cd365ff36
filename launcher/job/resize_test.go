package job

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func TestAJobGrowsOnce(t *testing.T) {
	p := started(t, nil)
	p.tell(ResizeAsked{NP: 5, By: "ann"}).want("note gorun resize (ann): the job will have 5 ranks instead of 3", "start 3.1", "start 4.1")
	p.register("3.1").want() // wait briefly for the other new rank
	p.wait(300 * time.Millisecond).register("4.1").want()
	p.wait(200*time.Millisecond).want("commit 2: 0.1 1.1 2.1 3.1 4.1", "note generation 2: joined by pid 4714 on h as rank 3 and pid 4715 on h as rank 4")
	if !p.job.gen.Planned {
		t.Error("it isn't a planned change")
	}
	p.finish(2, "0.1", "1.1", "2.1", "3.1", "4.1").want("commit 3: 0.1 1.1 2.1 3.1 4.1 done")
	for _, m := range []string{"0.1", "1.1", "2.1", "3.1", "4.1"} {
		p.exit(m, well)
	}
	if v := p.verdict(); !v.OK || v.Restarts != 0 {
		t.Errorf("verdict %+v", v)
	}
}

func TestAJobShrinksAndGrowsAgain(t *testing.T) {
	p := started(t, nil)
	p.tell(ResizeAsked{NP: 1, By: "ann"}).want("note gorun resize (ann): the job will have 1 rank instead of 3", "commit 2: 0.1",
		"note generation 2: ranks 1 (pid 4712 on h) and 2 (pid 4713 on h) released, the limit is 1; continuing with 1 rank")
	p.exit("1.1", well).want()
	p.exit("2.1", Ending{Status: 1}).want() // a released rank's exit status does not matter
	p.tell(ResizeAsked{NP: 2, By: "ann"}).want("note gorun resize (ann): the job will have 2 ranks instead of 1", "start 1.2")
	p.register("1.2").wait(time.Second)
	if p.did[0] != "commit 3: 0.1 1.2" {
		t.Fatalf("decided %q", p.did)
	}
	p.did = nil
	p.finish(3, "0.1", "1.2").want("commit 4: 0.1 1.2 done")
	p.exit("0.1", well).exit("1.2", well)
	if v := p.verdict(); !v.OK || v.Restarts != 0 || v.Resized != 2 {
		t.Errorf("verdict %+v", v)
	}
}

func TestAJobThatGrowsLosesARank(t *testing.T) {
	p := started(t, nil)
	p.tell(ResizeAsked{NP: 4, By: "ann"})
	p.exit("1.1", killed)
	p.did = nil
	p.register("3.1").want("commit 2: 0.1 2.1 3.1",
		"note generation 2: rank 1 (pid 4712 on h) died; replaced by pid 4714 as rank 2", "label 2.1 1", "label 3.1 2")
	p.register("1.2").wait(2 * time.Second)
	if p.did[0] != "commit 3: 0.1 2.1 3.1 1.2" {
		t.Fatalf("decided %q", p.did)
	}
}

func TestAResizeIsTakenBack(t *testing.T) {
	p := spared(t, nil) // slot 3 holds the spare
	p.tell(ResizeAsked{NP: 5, By: "ann"}).want("note gorun resize (ann): the job will have 5 ranks instead of 3", "start 4.1", "start 5.1")
	p.register("4.1")
	p.tell(ResizeAsked{NP: 3, By: "ann"}).want("note gorun resize (ann): the job will have 3 ranks instead of 5", "SIGTERM 5.1", "SIGTERM 4.1")
	p.exit("4.1", Ending{Status: 143}).exit("5.1", Ending{Signal: 15, Status: 143}).wait(time.Minute).want()
	p.exit("1.1", killed) // the spare is still there
	if p.did[1] != "commit 2: 0.1 2.1 3.1" {
		t.Fatalf("decided %q", p.did)
	}
}

// The failure of a rank that was started to grow the job does not affect the training ranks.
func TestAJobThatCannotGrowGoesOn(t *testing.T) {
	p := started(t, func(r *Rules) { r.Restarts = 0 })
	p.tell(ResizeAsked{NP: 7, By: "ann"})
	p.did = nil
	p.tell(NotStarted{"3.1", errors.New("no such file")}).want("note pid 4714 on h, started as one of 7 ranks, could not be started: no such file: the job continues without it")
	p.exit("4.1", Ending{Status: 64}).want("note pid 4715 on h, started as one of 6 ranks, exited with status 64: the job continues without it")
	p.register("5.1").wait(time.Minute)
	if p.did[0] != "note pid 4717 on h, started as one of 5 ranks, had not called worker.Run 1m0s after it was started: the job continues without it" && p.did[0] != "commit 2: 0.1 1.1 2.1 5.1" {
		t.Fatalf("decided %q", p.did)
	}
	if n := len(p.job.gen.Members); n != 4 || p.job.NP != 4 || p.job.phase != training {
		t.Fatalf("%d ranks of %d, phase %d; decided %q", n, p.job.NP, p.job.phase, p.did)
	}
}

// While a new rank is ready but lost ranks have not been replaced yet, the job has no deadline due.
func TestNothingIsDueWhileRanksAreMissed(t *testing.T) {
	p := started(t, nil)
	p.tell(ResizeAsked{NP: 4, By: "ann"})
	p.exit("1.1", killed).exit("2.1", killed).register("3.1")
	p.wait(time.Second) // fails if the loop would spin
	if d := p.job.Deadline(); !d.IsZero() && d.Sub(p.now) < 10*time.Second {
		t.Errorf("the next deadline is in %v", d.Sub(p.now))
	}
}

func TestResizesThatCannotBe(t *testing.T) {
	p := newPlay(t, func(r *Rules) { r.Sites, r.Placed, r.Capacity = []string{"a", "b"}, []int{0, 0, 1}, []int{2, 2} })
	refused := func(np int, want string) {
		t.Helper()
		err := p.job.MayResize(np)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d ranks: %v, want %q", np, err, want)
		}
	}
	refused(4, "have not begun to train")
	p.register("0.1", "1.1", "2.1")
	refused(0, "want at least 1")
	refused(5, "5 ranks: its hosts have slots for 4")
	if err := p.job.MayResize(4); err != nil {
		t.Error(err)
	}
	p.job.lost[1] = "gone"
	refused(4, "slots for 2")
	p.tell(Finished{control.Finish{Member: "0.1", Generation: 1}})
	p.finish(1, "1.1", "2.1")
	refused(2, "about to end")
}

// While ranks join and leave, gorun ps shows unique rank numbers and omits released ranks.
func TestRanksThatAreShown(t *testing.T) {
	p := started(t, func(r *Rules) { r.MinNP, r.MaxNP, r.ElasticTimeout = 1, 3, time.Minute })
	shown := func(want ...string) {
		t.Helper()
		var got []string
		for _, r := range p.job.Ranks() {
			got = append(got, fmt.Sprintf("%d %d g%d", r.Rank, r.PID, r.Generation))
		}
		if !slices.Equal(got, want) {
			t.Errorf("shows %q, want %q", got, want)
		}
	}
	shown("0 4711 g1", "1 4712 g1", "2 4713 g1")
	p.exit("1.1", killed) // the other ranks continue immediately
	shown("0 4711 g2", "1 4713 g2", "2 4714 g0")
	p.tell(ResizeAsked{NP: 1, By: "ann"}) // the released processes have not exited yet
	shown("0 4711 g3")
}

func TestADividedModelKeepsItsRanks(t *testing.T) {
	p := newPlay(t, func(r *Rules) { r.MinNP, r.MaxNP = 1, 3 })
	for _, id := range []string{"0.1", "1.1", "2.1"} {
		p.tell(Registered{rendezvous.Member{ID: id, Host: "h", Addr: "a:" + id, Least: 2}})
	}
	if err := p.job.MayResize(1); err == nil || !strings.Contains(err.Error(), "1 rank: one replica of the model takes 2 ranks") {
		t.Errorf("a resize to 1 rank: %v", err)
	}
	if err := p.job.MayResize(2); err != nil {
		t.Errorf("a resize to 2 ranks: %v", err)
	}
	if least := p.job.policy().Min; least != 2 {
		t.Errorf("a generation may have %d ranks, want 2 at least", least)
	}
}

package job

import (
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// spared returns a job with three ranks and a spare that is training in its first generation.
func spared(t *testing.T, change func(*Rules)) *play {
	p := newPlay(t, func(r *Rules) {
		r.Spares = 1
		if change != nil {
			change(r)
		}
	})
	p.register("3.1", "0.1", "1.1").want("start 0.1", "start 1.1", "start 2.1", "start 3.1")
	p.register("2.1").want("commit 1: 0.1 1.1 2.1") // the spare registered first but is not a member
	return p
}

func TestASpareTakesADeadRanksPlace(t *testing.T) {
	p := spared(t, nil)
	p.tell(Reported{control.Report{Member: "1.1", Step: 120}})
	p.tell(Exited{"1.1", killed}).want("start 1.2",
		"commit 2: 0.1 2.1 3.1", "note generation 2: rank 1 (pid 4712 on h) died; replaced by pid 4714 as rank 2", "label 2.1 1", "label 3.1 2")
	p.tell(Drained{"1.1", Tail{}}).want("note rank 1 (host h, pid 4712) was killed by SIGKILL at step 120: a spare takes its place, and a new spare is started (restart 1 of 3)")
	p.register("1.2").want()    // the next spare
	p.tell(step("0.1", 2, 120)) // the next death is a separate failure event
	p.did = nil
	p.exit("0.1", killed)
	if p.did[1] != "commit 3: 2.1 3.1 1.2" {
		t.Fatalf("decided %q", p.did)
	}
	p.did = nil
	// The newest spare is still starting when all ranks finish.
	p.finish(3, "2.1", "3.1", "1.2").want("commit 4: 2.1 3.1 1.2 done", "SIGTERM 0.2")
	p.exit("0.2", Ending{Status: 143}).exit("2.1", well).exit("3.1", well).exit("1.2", well)
	if v := p.verdict(); !v.OK || v.Restarts != 2 || v.Generations != 3 {
		t.Errorf("verdict %+v", v)
	}
}

func TestASpareThatDiesEndsNoJob(t *testing.T) {
	p := spared(t, func(r *Rules) { r.Restarts = 1 })
	p.exit("3.1", killed).want("start 3.2", "note rank 3 (host h, pid 4714) was killed by SIGKILL: restarting it (restart 1 of 1)")
	p.register("3.2").exit("3.2", killed).want("note pid 4715 on h, started as a spare, was killed by SIGKILL: the job continues without it")
	p.finish(1, "0.1", "1.1", "2.1").want("commit 2: 0.1 1.1 2.1 done")
	p.exit("0.1", well).exit("1.1", well).exit("2.1", well)
	if v := p.verdict(); !v.OK {
		t.Errorf("verdict %+v", v)
	}
}

func TestSparesAreWhereThereIsRoom(t *testing.T) {
	p := newPlay(t, func(r *Rules) {
		r.Sites, r.Placed, r.Capacity, r.Spares = []string{"a", "b"}, []int{0, 0, 1}, []int{2, 4}, 2
	})
	for i, want := range []string{"a", "a", "b", "b", "b"} {
		place := p.job.places()[i]
		if place.Host != want {
			t.Errorf("slot %d is on %s, want %s", i, place.Host, want)
		}
		if size := map[string]int{"a": 2, "b": 1}[want]; place.LocalSize != size {
			t.Errorf("slot %d is told of %d ranks on its host, want %d", i, place.LocalSize, size)
		}
	}
}

func TestAHostWithNothingButASpareIsLost(t *testing.T) {
	p := spared(t, func(r *Rules) {
		r.Restarts = 0
		r.Sites, r.Placed, r.Capacity = []string{"a", "b"}, []int{0, 0, 0}, []int{3, 1}
	})
	p.tell(HostLost{"b", "gone"})
	if p.job.phase != training || p.job.restarts != 0 {
		t.Fatalf("phase %d after %d restarts; decided %q", p.job.phase, p.job.restarts, p.did)
	}
	// The host was only unreachable. Its agent's reports about abandoned processes are ignored.
	p.did = nil
	p.tell(Started{"3.1", 9}, Exited{"3.1", killed}, Drained{"3.1", Tail{}}, NotStarted{"7.7", errors.New("x")}, Exited{"7.7", killed}, Drained{"7.7", Tail{}})
	if p.job.phase != training {
		t.Fatalf("decided %q", p.did)
	}
}

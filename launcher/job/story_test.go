package job

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestStory(t *testing.T) {
	want := func(t *testing.T, p *play, lines ...string) {
		t.Helper()
		if !slices.Equal(p.story, lines) {
			t.Errorf("told\n  %q\nwant\n  %q", p.story, lines)
		}
	}
	t.Run("a rank dies, all finish", func(t *testing.T) {
		p := started(t, nil)
		p.tell(Reported{control.Report{Member: "1.1", Step: 120}})
		p.exit("1.1", killed)
		p.now = p.now.Add(310 * time.Millisecond)
		p.register("1.2").tell(Reported{control.Report{Member: "0.1", Generation: 1, Step: 120}}) // a delayed report
		p.tell(Reported{control.Report{Member: "0.1", Generation: 2, Step: 121}}, Reported{control.Report{Member: "2.1", Generation: 2, Step: 121}})
		p.finish(2, "0.1", "2.1", "1.2").exit("0.1", well).exit("2.1", well).exit("1.2", well)
		want(t, p, "generation g1 n3 s0",
			"rank-lost g1 n3 s120 (rank 1 on h): rank 1 (host h, pid 4712) was killed by SIGKILL at step 120: restarting it (restart 1 of 3)",
			"generation g2 n3 s120",
			"training g2 n3 s121: training again after 0.310 s, step 121",
			"finished g3 n3 s121: every rank has finished")
	})
	t.Run("a rank hangs", func(t *testing.T) {
		p := started(t, nil)
		hangs := Stalled{"1.1", "sent no heartbeat for 4s", true, false}
		p.tell(hangs, hangs)
		p.now = p.now.Add(time.Second)
		p.exit("1.1", killed).register("1.2")
		p.tell(Reported{control.Report{Member: "1.2", Generation: 2, Step: 1}})
		want(t, p, "generation g1 n3 s0",
			"stalled g1 n3 s0 (rank 1 on h): rank 1 (host h, pid 4712) sent no heartbeat for 4s: killing it",
			"rank-lost g1 n3 s0 (rank 1 on h): rank 1 (host h, pid 4712) sent no heartbeat for 4s: restarting it (restart 1 of 3)",
			"generation g2 n3 s0",
			"training g2 n3 s1: training again after 1.000 s, step 1")
	})
	t.Run("a value that is not finite", func(t *testing.T) {
		p := started(t, nil)
		odd := 1
		p.tell(Failed{control.Failure{Member: "0.1", Generation: 1, Kind: control.KindNonFinite, Detail: "step 8", Step: 7, Status: 1, Blame: &odd}})
		for _, m := range []string{"0.1", "1.1", "2.1"} {
			p.exit(m, Ending{Status: 1})
		}
		want(t, p, "generation g1 n3 s0", "failed g1 n3 s0 (rank 1 on h): rank 1 (host h, pid 4712) got a non-finite value: step 8: the job ends")
	})
	t.Run("a checkpoint, a stop", func(t *testing.T) {
		p := started(t, func(r *Rules) { r.Checkpoint = true })
		p.tell(StopAsked{Signal: syscall.SIGTERM, By: "ann@h2"}, Saved{control.Saved{Step: 9, Path: "ck/step-9"}})
		p.exit("0.1", well).exit("1.1", well).exit("2.1", well)
		want(t, p, "generation g1 n3 s0",
			"stop g1 n3 s0: gorun stop (ann@h2)",
			"saved g1 n3 s9: ck/step-9")
	})
	t.Run("a host is lost, then a rank for good", func(t *testing.T) {
		p := started(t, func(r *Rules) {
			r.Sites, r.Placed, r.Capacity, r.Restarts = []string{"h", "h2"}, []int{0, 0, 1}, []int{2, 2}, 1
		})
		p.tell(HostLost{"h2", "its agent has ended"}, HostLost{"h2", "it doesn't answer any more"}, HostLost{"h9", "unheard of"})
		p.exit("2.2", Ending{Status: 3}) // started after the loss, so it is a separate failure event
		p.wait(time.Minute)
		want(t, p, "generation g1 n3 s0",
			"host-lost g1 n3 s0 (rank -1 on h2): its agent has ended: starting its 1 rank on other hosts (restart 1 of 1)",
			"rank-lost g1 n3 s0 (rank 2 on h): rank 2 (host h, pid 4714) exited with status 3: the job ends")
	})
}

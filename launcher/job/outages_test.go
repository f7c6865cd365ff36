package job

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// TestOutages runs the simulation of TestPauses with faults that heal within 30 s: outages and pauses of any hosts,
// the launcher's included, broken and slow links, and ranks that get no CPU. A rank may die meanwhile. The job must
// give up no process or host, count a restart only for a death, say that it is waiting, and finish.
func TestOutages(t *testing.T) {
	testsize.Long(t)
	generations := 0
	for k := range *schedules {
		seed := *seedFrom + uint64(k)
		w := outageWorld{newPauseWorld(seed, control.DefaultHostTimeout)}
		for i := 0; i < 3 && w.wrong == ""; i++ {
			w.survive(w.drawFault())
		}
		if w.finish(); w.wrong != "" {
			t.Fatalf("%s; again: go test ./launcher/job -run 'TestOutages$' -schedules 1 -seed %d\n  %s", w.wrong, seed, strings.Join(w.log, "\n  "))
		}
		generations += int(w.gen.ID) - 2
	}
	if *schedules >= 100 && generations < *schedules {
		t.Errorf("the schedules prove little: ranks have reconnected %d times", generations)
	}
}

type outageWorld struct{ *pauseWorld }

// A healingFault describes a fault by what the launcher, on host a, sees of it.
type healingFault struct {
	name        string
	hosts       []string
	length      time.Duration
	suspected   bool // gossip reports the hosts
	unreachable bool // their kernels don't answer
	flaps       bool // gossip keeps changing its mind
	mutes       bool // their ranks' heartbeats don't arrive
	disconnects bool // their ranks' connections to other hosts time out
}

func (w outageWorld) drawFault() healingFault {
	some := [][]string{{"b"}, {"c"}, {"b", "c"}}[w.r.IntN(3)]
	all := []healingFault{
		{name: "outage", hosts: some, suspected: true, unreachable: true, mutes: true, disconnects: true},
		{name: "outage of the launcher", hosts: []string{"b", "c"}, suspected: true, unreachable: true, mutes: true, disconnects: true},
		{name: "pause", hosts: some, suspected: true, mutes: true},
		{name: "pause of the launcher", hosts: []string{"a", "b", "c"}, mutes: true},
		{name: "slow link", hosts: some, suspected: true, unreachable: true, flaps: true, mutes: true, disconnects: true},
		{name: "broken link", hosts: some[:1], disconnects: true},
		{name: "CPU starvation", hosts: []string{w.job.Sites[w.r.IntN(3)]}, mutes: true},
	}
	f := all[w.r.IntN(len(all))]
	f.length = w.ticks(30 * time.Second)
	return f
}

// ticks returns a random multiple of simTick, up to most.
func (w outageWorld) ticks(most time.Duration) time.Duration {
	return simTick * time.Duration(1+w.r.Int64N(int64(most/simTick)))
}

// survive plays one fault until training continues, and checks what it has cost.
func (w outageWorld) survive(f healingFault) {
	w.note("%+v", f)
	began, logged, restarts, processes := w.now, len(w.log), w.job.restarts, len(w.ranks)
	healed := began.Add(f.length)
	var near, far []*simRank
	for _, p := range w.ranks {
		if !p.dead && slices.Contains(f.hosts, p.host) {
			far = append(far, p)
			p.from, p.until, p.busy = began, healed.Add(w.ticks(8*time.Second)), !f.mutes // it takes a while to reconnect
		} else if !p.dead {
			near = append(near, p)
		}
	}
	if len(near) > 1 && w.r.IntN(4) == 0 && w.whole(near[1]) {
		w.end(near[1], killed)
		restarts, processes = restarts+1, processes+1
	}
	timeout := began.Add(4 * time.Second)
	for ; w.now.Before(healed); w.tick() {
		clear(w.said)
		for _, host := range f.hosts {
			if f.suspected && (w.now.Sub(began) >= pauseNoticed || w.r.IntN(2) == 0) {
				w.tell(HostPaused{Host: host, Unreachable: f.unreachable, Over: f.flaps && w.r.IntN(4) == 0})
			}
		}
		if f.disconnects && len(near) > 0 && len(far) > 0 && !w.now.Before(timeout) {
			w.tell(Stranded{Stranded: control.Stranded{Member: near[0].member, Generation: w.gen.ID, Peer: far[0].member}})
			timeout = w.now.Add(w.ticks(9 * time.Second))
		}
	}
	for _, host := range f.hosts {
		clear(w.said)
		w.tell(HostPaused{Host: host, Over: true})
		w.tick()
	}
	w.train()
	said := strings.Join(w.log[logged:], "\n")
	switch {
	case len(w.job.lost) > 0 || len(w.ranks) != processes || w.job.restarts != restarts:
		w.fail("it has cost hosts %v, %d processes and %d restarts", w.job.lost, len(w.ranks)-processes, w.job.restarts-restarts)
	case f.suspected && !f.flaps && f.length > 2*pauseNoticed && !strings.Contains(said, ": waiting "):
		w.fail("the job doesn't say that it is waiting")
	}
}

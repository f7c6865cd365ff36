package job

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// holding tells the job which of n shards each of the first ranks holds.
func (p *play) holding(n int, pieces ...[]int) *play {
	for slot, own := range pieces {
		shards := []control.Shard{{}}
		for _, i := range own {
			shards = append(shards, control.Shard{From: float64(i) / float64(n), To: float64(i+1) / float64(n)})
		}
		p.tell(Holds{memberID(slot, 1), shards})
	}
	return p
}

// look delivers each rank's last heartbeat to s, and passes the stalls that s finds to the job.
func (p *play) look(s *Stalls, lives map[string]life) *play {
	for member, l := range lives {
		s.Hear(control.Pulse{Member: member, Generation: p.job.gen.ID, Shards: new(p.job.members[member].shards), Doing: l.doing, ForMS: float64(l.since.Milliseconds())}, p.now.Add(-l.ago))
	}
	return p.tell(s.Find(p.job, p.now)...)
}

func TestOnlyCopy(t *testing.T) {
	for name, c := range map[string]struct {
		n      int
		pieces [][]int
		lost   []string
		want   bool
	}{
		"two of three replicas":        {1, nil, []string{"0.1", "1.1"}, false},
		"all replicas":                 {1, nil, []string{"0.1", "1.1", "2.1"}, true},
		"a stage without a peer":       {2, [][]int{{0}, {1}, {0}}, []string{"1.1"}, true},
		"a stage with a peer":          {2, [][]int{{0}, {1}, {0}}, []string{"0.1"}, false},
		"a stage and its peer":         {2, [][]int{{0}, {1}, {0}}, []string{"0.1", "2.1"}, true},
		"one home of a shard":          {3, [][]int{{0, 1}, {1, 2}, {2, 0}}, []string{"1.1"}, false},
		"both homes of a shard":        {3, [][]int{{0, 1}, {1, 2}, {2, 0}}, []string{"1.1", "2.1"}, true},
		"a rank without a shard":       {2, [][]int{{0}, {1}, {}}, []string{"2.1"}, false},
		"a rank without is no replica": {2, [][]int{{0}, {1}, {}}, []string{"1.1"}, true},
	} {
		if got := started(t, nil).holding(c.n, c.pieces...).job.onlyCopy(among(c.lost...)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// Heartbeats sent before a completed step describe a wait that has ended, so they must not get a rank killed.
func TestARankThatHasComeBackIsNotEnded(t *testing.T) {
	p, s := started(t, nil), NewStalls(time.Second)
	p.exit("2.1", killed).exit("1.1", killed).register("1.2", "2.2").wait(time.Minute)
	p.did = nil
	waits := life{0, control.Waits, time.Minute}
	p.look(s, map[string]life{"0.1": {0, control.Works, time.Minute}, "1.2": waits, "2.2": waits}).want()
	p.tell(step("0.1", 2, 51)).look(s, nil).want()
}

// A rank that wakes can complete a step before its next heartbeat.
func TestAStepShowsThatAPausedRankIsBack(t *testing.T) {
	p, s := started(t, nil).holding(3, []int{0}, []int{1}, []int{2}).wait(time.Minute), NewStalls(5*time.Second)
	waits := life{0, control.Waits, 8 * time.Second}
	p.look(s, map[string]life{"0.1": waits, "1.1": waits, "2.1": {8 * time.Second, control.Works, 0}})
	p.want("note rank 2 (host h, pid 4713) sent no heartbeat for 8s (is it stopped?): giving it up would lose trained state: waiting up to 10m0s (see --stall)")
	p.tell(step("0.1", 1, 7)).look(s, nil).want()
}

func TestAReleasedRankWithTheOnlyCopyIsWaitedFor(t *testing.T) {
	p, s := started(t, nil).holding(3, []int{0}, []int{1}, []int{2}), NewStalls(time.Second)
	p.tell(step("0.1", 1, 7), ResizeAsked{NP: 2, By: "ann"})
	began := p.now
	for p.did = nil; !slices.Contains(p.did, "SIGKILL 2.1") && p.now.Sub(began) < time.Hour; p.wait(100 * time.Millisecond) {
		for _, m := range []string{"0.1", "1.1"} {
			s.Hear(control.Pulse{Member: m, Generation: 1, Shards: new(p.job.members[m].shards), Doing: control.Waits, ForMS: float64(p.now.Sub(began).Milliseconds())}, p.now)
		}
		p.tell(s.Find(p.job, p.now)...)
	}
	if took := p.now.Sub(began).Round(time.Second); took != 2*time.Minute || len(p.did) != 2 {
		t.Errorf("it was killed after %v, want 2m0s and one warning: %q", took, p.did)
	}
}

func TestABrokenLinkCostsTheHostThatOthersHaveCopiesOf(t *testing.T) {
	p := threeHosts(t, nil).holding(2, []int{0}, []int{0}, []int{1})
	p.cut(1, "1.1", "2.1").cut(2, "2.1", "1.1")
	if p.job.Uses("h2") || !p.job.Uses("h3") {
		t.Errorf("want h2 given up, not h3: %q", p.did)
	}
}

func TestHowLongAPausedHostIsWaitedFor(t *testing.T) {
	const never = 24 * time.Hour
	for name, c := range map[string]struct {
		stall, hostStall time.Duration
		only             bool
		want             time.Duration
	}{
		"by default":               {5 * time.Second, 0, false, 2 * time.Second},
		"with --stall":             {time.Minute, time.Minute, false, time.Minute},
		"with --stall 0":           {0, 0, false, never},
		"the only copy":            {5 * time.Second, 0, true, 10 * time.Minute},
		"the only copy, --stall 0": {0, 0, true, never},
	} {
		p := threeHosts(t, func(r *Rules) { r.Stall, r.HostStall = c.stall, c.hostStall })
		if c.only {
			p.holding(2, []int{0}, []int{0}, []int{1})
		}
		began := p.now
		p.wait(pauseNoticed).tell(HostPaused{Host: "h3"})
		for p.job.Uses("h3") && p.now.Sub(began) < never {
			p.wait(time.Second)
		}
		told := strings.Join(p.story, "\n")
		if took := p.now.Sub(began); took != c.want || strings.Contains(told, control.EventHostLost) != (c.want != never) {
			t.Errorf("%s: given up after %v, want %v:\n%s", name, took, c.want, told)
		}
		if said := strings.Count(told, awaitedNote); (said == 1) != (c.only && c.stall > 0) {
			t.Errorf("%s: %d events about waiting:\n%s", name, said, told)
		}
	}
}

func TestAnEmergencyCheckpointWaitsForTheOnlyCopy(t *testing.T) {
	for pieces, kills := range map[int]bool{0: true, 1: false} { // the shard that rank 2 holds
		p := started(t, func(r *Rules) { r.Checkpoint = true }).holding(2, []int{0}, []int{1 - pieces}, []int{pieces})
		p.tell(step("0.1", 1, 7), StopAsked{Signal: syscall.SIGTERM}, Stranded{Stranded: control.Stranded{Member: "0.1", Generation: 1, Unsaved: 7}})
		waits := life{doing: control.Waits, since: 6 * time.Second}
		p.wait(6*time.Second).look(NewStalls(time.Minute), map[string]life{"0.1": waits, "1.1": waits, "2.1": {doing: control.Works, since: 6 * time.Second}})
		if slices.Contains(p.did, "SIGKILL 2.1") != kills {
			t.Errorf("rank 2 with piece %d: want killed to be %v: %q", pieces, kills, p.did)
		}
	}
}

package job

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// fourHosts configures an elastic job of four to eight ranks on four hosts with two slots each.
func fourHosts(r *Rules) {
	r.NP, r.MinNP, r.MaxNP, r.ElasticTimeout = 8, 4, 8, time.Minute
	r.Sites, r.Placed, r.Capacity = []string{"h", "h2", "h3", "h4"}, []int{0, 0, 1, 1, 2, 2, 3, 3}, []int{2, 2, 2, 2}
}

// elastic returns a fourHosts job in its first generation.
func elastic(t *testing.T, change func(*Rules)) *play {
	t.Helper()
	p := newPlay(t, func(r *Rules) {
		fourHosts(r)
		if change != nil {
			change(r)
		}
	})
	for i := range p.job.NP {
		p.register(memberID(i, 1))
	}
	if p.job.gen.ID != 1 {
		t.Fatalf("no generation: decided %q", p.did)
	}
	p.did = nil
	return p
}

// members returns the member IDs of the newest generation.
func (p *play) members() string {
	var ids []string
	for _, m := range p.job.gen.Members {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, " ")
}

func (p *play) wantMembers(want string) *play {
	p.t.Helper()
	if got := p.members(); got != want {
		p.t.Fatalf("generation %d has %s, want %s; decided %q", p.job.gen.ID, got, want, p.did)
	}
	return p
}

func (p *play) wantNote(part string) *play {
	p.t.Helper()
	for _, line := range p.did {
		if strings.HasPrefix(line, "note ") && strings.Contains(line, part) {
			return p
		}
	}
	p.t.Fatalf("no note with %q; decided %q", part, p.did)
	return p
}

func TestAnElasticJobGoesOnWithoutAHost(t *testing.T) {
	p := elastic(t, nil)
	p.tell(HostLost{"h3", "it doesn't answer any more"}).want(
		"note host h3 was lost: it doesn't answer any more: it had 2 ranks",
		"commit 2: 0.1 1.1 2.1 3.1 6.1 7.1",
		"note generation 2: ranks 4 (pid 4715 on h) and 5 (pid 4716 on h) died; continuing with 6 ranks",
		"label 6.1 4", "label 7.1 5",
	)
	if v := p.job; v.restarts != 0 || v.NP != 6 {
		t.Errorf("%d restarts, %d ranks", v.restarts, v.NP)
	}
}

func TestAHostThatIsBackIsUsed(t *testing.T) {
	p := elastic(t, nil)
	p.tell(HostLost{"h3", "gone"})
	if r := p.job.Recruits(p.now); r.Slots != 2 || !r.Except["h3"] || !r.Except["h"] {
		t.Errorf("looks for %+v at once", r)
	}
	p.now = p.now.Add(coolFirst)
	if r := p.job.Recruits(p.now); r.Slots != 2 || r.Except["h3"] || !r.Except["h4"] {
		t.Errorf("looks for %+v after a while", r)
	}
	p.did = nil
	p.tell(HostUp{host: "h3", agent: "h3+1", slots: 2}).wantNote("host h3 is back with 2 slots")
	for _, m := range []string{"4.2", "5.2"} {
		if host := p.job.members[m]; host == nil || host.host != "h3" {
			t.Fatalf("no member %s on h3; decided %q", m, p.did)
		}
		p.register(m)
	}
	p.wait(2 * time.Second).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1 4.2 5.2")
	if !p.job.gen.Planned {
		t.Error("it isn't a planned change")
	}
	p.tell(HostLost{"h3", "its old agent is gone"}) // this agent has been replaced
	if n := len(p.job.gen.Members); n != 8 {
		t.Errorf("%d ranks after the end of an agent that isn't used", n)
	}
	p.tell(HostLost{"h3+1", "gone again"}).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1")
	if cool := p.job.hostRecords[2].cool().Sub(p.now); cool != 2*coolFirst {
		t.Errorf("it is left alone for %v after its second loss, want %v", cool, 2*coolFirst)
	}
}

func TestAJobGrowsOntoNewHosts(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MaxNP = 11 })
	if r := p.job.Recruits(p.now); r.Slots != 3 {
		t.Errorf("looks for %+v", r)
	}
	p.tell(HostUp{host: "h5", agent: "h5+1", slots: 3}).wantNote("host h5 has joined with 3 slots")
	p.register("8.1", "9.1", "10.1").wait(time.Second).wantMembers("0.1 1.1 2.1 3.1 4.1 5.1 6.1 7.1 8.1 9.1 10.1")
	if r := p.job.Recruits(p.now); r.Slots != 0 {
		t.Errorf("looks for %+v although it is as big as it may be", r)
	}
}

// Resizing a job to its current size stops it from growing when a host joins.
func TestAJobStaysAsBigAsItWasAskedToBe(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MaxNP = 11 })
	p.tell(ResizeAsked{NP: 8, By: "ann"}).want("note gorun resize (ann): the job will have 8 ranks at most")
	if r := p.job.Recruits(p.now); r.Slots != 0 {
		t.Errorf("looks for %+v", r)
	}
	p.tell(HostUp{host: "h5", agent: "h5+1", slots: 3}).want("note host h5 has joined with 3 slots")
	p.tell(ResizeAsked{NP: 8, By: "ann"}).want()
}

func TestAJobWithTooFewSlotsWaits(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MinNP = 6 })
	p.tell(HostLost{"h3", "gone"})
	p.did = nil
	p.tell(HostLost{"h4", "gone"}).wantNote("the remaining hosts have 4 slots and --min-np is 6: waiting up to 1m0s for hosts")
	if p.job.gen.ID != 2 || p.job.phase != training {
		t.Fatalf("generation %d, phase %d; decided %q", p.job.gen.ID, p.job.phase, p.did)
	}
	p.wait(50 * time.Second)
	p.did = nil
	p.tell(HostUp{host: "h9", agent: "h9+1", slots: 2}).wantNote("there are slots for 6 ranks: continuing")
	for _, c := range p.job.candidates() {
		if c.alive() && !c.registered {
			p.register(c.member)
		}
	}
	if n := len(p.job.gen.Members); n != 6 {
		t.Fatalf("%d ranks, want 6; decided %q", n, p.did)
	}
	p.wait(time.Hour)
	if p.job.phase != training {
		t.Errorf("phase %d", p.job.phase)
	}
}

func TestAJobThatFindsNoHostsSavesAndEnds(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MinNP, r.Checkpoint = 7, true })
	p.tell(HostLost{"h3", "gone"})
	p.wait(time.Minute).wantNote("no hosts joined within 1m0s: the remaining 6 ranks will save a checkpoint and exit")
	p.tell(Stranded{Stranded: control.Stranded{Member: "0.1", Generation: 1, Unsaved: 9}}).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1")
	p.tell(Saved{control.Saved{Generation: 2, Step: 9, Path: "/x"}})
	for _, m := range p.job.gen.Members {
		p.exit(m.ID, Ending{Status: 1})
	}
	v := p.verdict()
	if v.Status != control.StatusTemporary || v.Saved != "/x" || !strings.Contains(v.Line(), "found slots for 6 of the 7 ranks that --min-np requires") {
		t.Errorf("verdict %+v: %s", v, v.Line())
	}
}

func TestAJobThatFindsNoHostsAndKeepsNothingEnds(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MinNP = 7 })
	p.tell(HostLost{"h3", "gone"}).wait(time.Minute)
	if p.job.phase != stopping || p.job.status != control.StatusTemporary {
		t.Errorf("phase %d, status %d; decided %q", p.job.phase, p.job.status, p.did)
	}
}

// The cooldown of a flapping host grows with each loss, but the host is never excluded permanently.
func TestAFlappingHostCoolsDown(t *testing.T) {
	p := elastic(t, nil)
	agent, last := "h3", time.Duration(0)
	for i := range 12 {
		p.tell(HostLost{agent, "gone"})
		cool := p.job.hostRecords[2].cool().Sub(p.now)
		if cool < last || cool > coolMost || cool == 0 {
			t.Fatalf("loss %d: %v after %v", i+1, cool, last)
		}
		last = cool
		p.now = p.now.Add(cool)
		if r := p.job.Recruits(p.now); r.Except["h3"] {
			t.Fatalf("loss %d: it isn't used after %v", i+1, cool)
		}
		agent = "h3+" + string(rune('a'+i))
		p.tell(HostUp{host: "h3", agent: agent, slots: 2})
	}
	if last != coolMost {
		t.Errorf("it is left alone for %v, want %v", last, coolMost)
	}
	p.now = p.now.Add(steadyFor)
	p.tell(HostLost{agent, "gone"})
	if cool := p.job.hostRecords[2].cool().Sub(p.now); cool != coolFirst {
		t.Errorf("%v after it had been there for long, want %v", cool, coolFirst)
	}
}

func TestRanksLeaveAHost(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.Capacity = []int{4, 2, 2, 2} })
	if _, err := p.job.MayDrain("h3"); err != nil {
		t.Fatal(err)
	}
	p.tell(DrainAsked{Host: "h3", By: "ann"}).want("note draining host h3 (ann): its 2 ranks move to other hosts, or the job shrinks", "start 8.1", "start 9.1")
	p.register("8.1")
	p.wantMembers("0.1 1.1 2.1 3.1 4.1 5.1 6.1 7.1") // unchanged until all replacements have registered
	p.did = nil
	p.register("9.1").wantMembers("0.1 1.1 2.1 3.1 6.1 7.1 8.1 9.1")
	if !p.job.gen.Planned {
		t.Error("it isn't a planned change")
	}
	p.exit("4.1", well)
	p.did = nil
	p.exit("5.1", well).wantNote("host h3 is drained")
	if done, err := p.job.MayDrain("h3"); !done || err != nil {
		t.Errorf("drained: %v, %v", done, err)
	}
	p.tell(HostLost{"h2", "gone"})
	p.wantMembers("0.1 1.1 6.1 7.1 8.1 9.1") // h3 has free slots but is drained
	p.tell(DrainAsked{Host: "h3", By: "ann", Undo: true})
	for _, c := range p.job.candidates() {
		if c.alive() && !c.registered {
			if c.host != "h3" {
				t.Errorf("%s is on %s", c.member, c.host)
			}
			p.register(c.member)
		}
	}
	p.wait(5 * time.Second)
	if n := len(p.job.gen.Members); n != 8 {
		t.Errorf("%d ranks after all; decided %q", n, p.did)
	}
}

func TestAJobBecomesSmallerToLeaveAHost(t *testing.T) {
	p := elastic(t, nil)
	p.tell(DrainAsked{Host: "h3", By: "ann"}).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1")
	if !p.job.gen.Planned {
		t.Error("it isn't a planned change")
	}
	if _, err := p.job.MayDrain("h4"); err != nil {
		t.Error(err)
	}
	p.job.MinNP = 6
	if _, err := p.job.MayDrain("h4"); err == nil || !strings.Contains(err.Error(), "no room for 6 ranks without host h4: that leaves h:2 h2:2") {
		t.Errorf("leaving h4 too: %v", err)
	}
	if _, err := p.job.MayDrain("h7"); !errors.As(err, new(Unused)) {
		t.Errorf("leaving a host that isn't there: %v", err)
	}
}

func TestAHostThatIsAboutToGoIsLeft(t *testing.T) {
	p := elastic(t, nil)
	p.tell(DrainAsked{Host: "h3", By: "its agent was asked to stop", Leaves: true}).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1")
	p.exit("4.1", well).exit("5.1", well)
	p.did = nil
	p.tell(HostLost{"h3", "its agent has left"}).want()
	if r := p.job.Recruits(p.now.Add(time.Minute)); r.Slots != 2 || r.Except["h3"] {
		t.Errorf("looks for %+v: a host that is started anew may be used", r)
	}
}

func TestHostsThatGoAtOnceAreLeftOneGenerationAtATime(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.MinNP = 1 })
	for _, host := range []string{"h3", "h2"} {
		p.tell(DrainAsked{Host: host, By: "its agent was asked to stop", Leaves: true}).wantMembers("0.1 1.1 2.1 3.1 6.1 7.1")
	}
	p.tell(Reported{control.Report{Member: "0.1", Generation: 2, Step: 9}}).wantMembers("0.1 1.1 6.1 7.1")
}

func TestTheLastHostIsAboutToGo(t *testing.T) {
	p := started(t, func(r *Rules) { r.Checkpoint = true })
	p.tell(DrainAsked{Host: "h", By: "its agent was asked to stop", Leaves: true}).wantNote("there is no room elsewhere: ranks stop after the same step")
	if last := p.did[len(p.did)-1]; last != "command stop=true checkpoint=true" {
		t.Errorf("decided %q", p.did)
	}
	for _, m := range []string{"0.1", "1.1", "2.1"} {
		p.exit(m, Ending{Status: 1})
	}
	if v := p.verdict(); v.Status != control.StatusTemporary {
		t.Errorf("verdict %+v", v)
	}
}

// When the last coordinator's host shuts down, the job saves a checkpoint and stops.
func TestTheHostOfTheLastKeeperIsAboutToGo(t *testing.T) {
	p := elastic(t, func(r *Rules) { r.Checkpoint = true })
	p.exit("7.1", killed)
	p.did = nil
	p.tell(DrainAsked{Host: "h", By: "its agent was asked to stop", Leaves: true, Last: true}).want(
		"note host h is about to shut down (its agent was asked to stop), and no other host has a coordinator replica: ranks stop after the same step",
		"command stop=true checkpoint=true", "SIGTERM 7.2",
	)
	p.tell(DrainAsked{Host: "h", By: "its agent was asked to stop", Leaves: true, Last: true}).want()
}

func TestRanksOfAJobThatIsNotElasticMove(t *testing.T) {
	p := started(t, func(r *Rules) {
		r.Sites, r.Placed, r.Capacity = []string{"h", "h2"}, []int{0, 0, 1}, []int{3, 2}
	})
	if _, err := p.job.MayDrain("h"); err == nil || !strings.Contains(err.Error(), "3 ranks without host h") {
		t.Errorf("leaving h: %v", err)
	}
	p.tell(DrainAsked{Host: "h2", By: "ann"})
	p.register("3.1").wantMembers("0.1 1.1 3.1")
	p.exit("2.1", well).wantNote("host h2 is drained")
	if v := p.job; v.restarts != 0 {
		t.Errorf("%d restarts", v.restarts)
	}
}

// Ranks stay on a draining host if their replacements fail to start.
func TestRanksStayWhereOthersCannotComeInTheirPlace(t *testing.T) {
	p := started(t, func(r *Rules) {
		r.Sites, r.Placed, r.Capacity = []string{"h", "h2"}, []int{0, 0, 1}, []int{3, 2}
		r.Restarts = 0
	})
	p.tell(DrainAsked{Host: "h2", By: "ann"})
	p.did = nil
	p.exit("3.1", Ending{Status: 64}).wantNote("ranks stay on h2, which is not drained").wantMembers("0.1 1.1 2.1")
	if p.job.phase != training || p.job.Spares != 0 || p.job.NP != 3 {
		t.Errorf("phase %d, %d spares, %d ranks", p.job.phase, p.job.Spares, p.job.NP)
	}
}

// fixed configures three ranks on two hosts of a larger cluster.
func fixed(r *Rules) {
	r.Joins = true
	r.Sites, r.Placed, r.Capacity = []string{"h", "h2"}, []int{0, 0, 1}, []int{2, 1}
}

// If the job's own hosts have no room for a departing host's ranks, the job recruits more hosts.
func TestRanksMoveToHostsThatJoin(t *testing.T) {
	p := started(t, fixed)
	if r := p.job.Recruits(p.now); r.Slots != 0 {
		t.Errorf("looks for %+v, and has all it needs", r)
	}
	if _, err := p.job.MayDrain("h"); err != nil {
		t.Errorf("leaving h: %v", err)
	}
	p.tell(DrainAsked{Host: "h", By: "its agent was asked to stop", Leaves: true})
	if r := p.job.Recruits(p.now); r.Slots != 2 || !r.Except["h"] || r.Except["h2"] {
		t.Errorf("looks for %+v, want 2 slots, of h2 too", r)
	}
	p.tell(HostUp{host: "h2", agent: "h2+1", slots: 1}).wantNote("host h2 has 1 slot more for the job")
	p.tell(HostUp{host: "h3", agent: "h3+1", slots: 1}).wantNote("host h3 has joined with 1 slot")
	p.tell(HostUp{host: "h4", agent: "h4+1", slots: 1})
	if slices.Contains(p.job.Sites, "h4") {
		t.Error("a host has joined that isn't needed")
	}
	p.register("3.1").register("4.1").wantMembers("2.1 3.1 4.1")
	for _, m := range []string{"0.1", "1.1"} {
		p.exit(m, well)
	}
	p.wantNote("host h is drained")
	if p.job.phase != training || p.job.restarts != 0 {
		t.Errorf("phase %d, %d restarts", p.job.phase, p.job.restarts)
	}
}

// If no host joins in time, a drain fails with a reason. If the host is shutting down, its ranks move anyway.
func TestNoHostJoins(t *testing.T) {
	p := started(t, fixed)
	p.tell(DrainAsked{Host: "h", By: "ann"}).wait(roomWithin)
	p.wantNote("ranks stay on h, which is not drained: no room for 3 ranks without host h: that leaves h2:1").wantMembers("0.1 1.1 2.1")
	if last := p.story[len(p.story)-1]; !strings.HasPrefix(last, "stays g1 n3 s0 (rank -1 on h): ranks stay on h") {
		t.Errorf("told %q", last)
	}
	p.tell(DrainAsked{Host: "h", By: "its agent was asked to stop", Leaves: true}).wait(roomWithin)
	p.wantNote("no host has slots for the ranks of host h, which is about to shut down: moving them anyway")
	p.register("3.1").register("4.1").wantMembers("2.1 3.1 4.1")
	for _, m := range []string{"3.1", "4.1"} {
		if host := p.job.members[m].host; host != "h2" {
			t.Errorf("%s is on %s, want h2", m, host)
		}
	}
}

// A job grows beyond its hosts' slots as other hosts join.
func TestAJobOfAFixedSizeGrowsOntoOtherHosts(t *testing.T) {
	p := started(t, fixed)
	p.tell(ResizeAsked{NP: 5, By: "ann"})
	if r := p.job.Recruits(p.now); r.Slots != 2 {
		t.Errorf("looks for %+v, want 2 slots", r)
	}
	p.tell(HostUp{host: "h3", agent: "h3+1", slots: 2})
	p.register("3.1").register("4.1").wait(2 * time.Second).wantMembers("0.1 1.1 2.1 3.1 4.1")
}

func TestDamagedFrames(t *testing.T) {
	p := started(t, func(r *Rules) { r.Sites, r.Placed, r.Capacity = []string{"h", "h2"}, []int{0, 0, 1}, []int{2, 1} })
	told := 0
	for gen := range uint64(12) {
		p.did = nil
		p.tell(Stranded{Stranded: control.Stranded{Member: "0.1", Generation: gen + 1, Damaged: []string{"2.1", "1.1"}}})
		for _, line := range p.did {
			if strings.Contains(line, "data is corrupted in transit between h and h2") {
				told++
			}
		}
		p.job.steps++ // the ranks complete a step after each error
	}
	if told != 2 {
		t.Errorf("told %d times of 12 damaged frames, want at the first and at the tenth", told)
	}
}

// When all ranks must move, one stays until the new ranks have copied the state from it.
func TestTheStateMovesWithTheRanks(t *testing.T) {
	for _, np := range []int{1, 3} {
		p := newPlay(t, func(r *Rules) {
			r.NP = np
			r.Sites, r.Placed, r.Capacity = []string{"h", "h2"}, make([]int, np), []int{3, 3}
		})
		var before, after []string
		for i := range np {
			before, after = append(before, memberID(i, 1)), append(after, memberID(np+i, 1))
		}
		p.register(before...)
		p.tell(DrainAsked{Host: "h", By: "ann"})
		p.register(after...)
		stays := map[int]string{1: "0.1 1.1", 3: "0.1 3.1 4.1"}[np]
		p.wantMembers(stays).wait(time.Second).wantMembers(stays)
		p.tell(Reported{control.Report{Member: "0.1", Generation: 2, Step: 40}}).wantMembers(strings.Join(after, " "))
		if !p.job.gen.Planned {
			t.Error("it isn't a planned change")
		}
		for _, m := range before {
			p.exit(m, well)
		}
		p.wantNote("host h is drained")
	}
}

// After a host is lost, its rank moves to a host that is already full. The rank moves again when another host
// joins.
func TestACrowdedHostIsRelieved(t *testing.T) {
	p := started(t, fixed)
	p.tell(HostLost{"h2", "it doesn't answer any more"}).wait(time.Second)
	p.register("2.2").wantMembers("0.1 1.1 2.2")
	if r := p.job.Recruits(p.now); r.Slots != 1 {
		t.Errorf("looks for %+v, want a slot", r)
	}
	p.tell(HostUp{host: "h3", agent: "h3+1", slots: 1}).wantNote("moves: that host has slots for 2")
	p.tell(Reported{control.Report{Member: "0.1", Generation: p.job.gen.ID, Step: 40}})
	p.register("3.1").wantMembers("0.1 1.1 3.1")
	if host := p.job.members["3.1"].host; host != "h3" {
		t.Errorf("it has moved to %s", host)
	}
}

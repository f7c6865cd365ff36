package job

import (
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// life describes a rank's last heartbeat and its age.
type life struct {
	ago   time.Duration
	doing control.Doing
	since time.Duration // as reported in the heartbeat
}

func TestWhoHangs(t *testing.T) {
	const limit = 5 * time.Second
	fresh := 100 * time.Millisecond
	waits, patient := life{fresh, control.Waits, 4 * time.Second}, life{fresh, control.Waits, 65 * time.Second}
	for name, c := range map[string]struct {
		ranks []life
		want  []string
	}{
		"all wait for one that is stopped":     {[]life{waits, waits, {4 * time.Second, control.Works, 0}}, []string{"2.1"}},
		"two are stopped":                      {[]life{waits, {5 * time.Second, control.Waits, 0}, {6 * time.Second, control.Works, 0}}, []string{"1.1", "2.1"}},
		"it may still come":                    {[]life{waits, waits, {3 * time.Second, control.Works, 0}}, nil},
		"nobody is held up":                    {[]life{{fresh, control.Waits, fresh}, {fresh, control.Works, fresh}, {9 * time.Second, control.Works, 0}}, nil},
		"all are out of hearing":               {[]life{{8 * time.Second, control.Waits, 0}, {8 * time.Second, control.Waits, 0}, {8 * time.Second, control.Works, 0}}, nil},
		"held up in the program's collectives": {[]life{{fresh, control.Works, 4 * time.Second}, {fresh, control.Works, 4 * time.Second}, {5 * time.Second, control.Works, 0}}, []string{"2.1"}},
		"one is long about its own":            {[]life{waits, patient, {fresh, control.Works, 70 * time.Second}}, []string{"2.1"}},
		"others have only begun to wait":       {[]life{waits, waits, {fresh, control.Works, 70 * time.Second}}, []string{"2.1 for now"}},
		"it has only begun":                    {[]life{waits, patient, {fresh, control.Works, 50 * time.Second}}, []string{"2.1 for now"}},
		"two are":                              {[]life{patient, {fresh, control.Works, 63 * time.Second}, {fresh, control.Works, 70 * time.Second}}, []string{"2.1"}},
		"all are":                              {[]life{{fresh, control.Works, 2 * time.Minute}, {fresh, control.Works, 2 * time.Minute}, {fresh, control.Works, 2 * time.Minute}}, nil},
		"one writes a large file":              {[]life{waits, patient, {fresh, control.Saves, 2 * time.Minute}}, nil},
		"a file that is never written":         {[]life{waits, {fresh, control.Waits, 6 * time.Minute}, {fresh, control.Saves, 6 * time.Minute}}, []string{"2.1"}},
		"all wait for each other":              {[]life{waits, waits, waits}, nil},
	} {
		p := started(t, nil)
		p.now = p.now.Add(time.Hour)
		s := NewStalls(limit)
		for i, l := range c.ranks {
			s.Hear(control.Pulse{Member: memberID(i, 1), Doing: l.doing, ForMS: float64(l.since.Milliseconds())}, p.now.Add(-l.ago))
		}
		var got []string
		for _, e := range s.Find(p.job, p.now) {
			stalled := e.(Stalled)
			if stalled.early {
				stalled.member += " for now"
			}
			got = append(got, stalled.member)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v hang, want %v", name, got, c.want)
		}
	}
}

// The ranks and the launcher were paused for an hour, which only the ranks' clocks counted.
func TestNobodyHangsForAPause(t *testing.T) {
	p := started(t, nil)
	s := NewStalls(5 * time.Second)
	for _, paused := range []time.Duration{0, time.Hour} {
		p.now = p.now.Add(time.Second)
		for i, doing := range []control.Doing{control.Waits, control.Waits, control.Works} {
			s.Hear(control.Pulse{Member: memberID(i, 1), Doing: doing, ForMS: float64((time.Second + paused).Milliseconds())}, p.now)
		}
		if found := s.Find(p.job, p.now); found != nil {
			t.Errorf("after a pause of %v: %v", paused, found)
		}
	}
}

// A rank died while the others were in their own code, and its replacement waits for them. They hold the only
// copies of the state.
func TestTheLastWithTheStateIsNotEnded(t *testing.T) {
	p := started(t, nil)
	s := NewStalls(5 * time.Second)
	find := func(lives map[string]life) (found []string) {
		p.now = p.now.Add(time.Hour)
		for member, l := range lives {
			s.Hear(control.Pulse{Member: member, Doing: l.doing, ForMS: float64(l.since.Milliseconds())}, p.now.Add(-l.ago))
		}
		for _, e := range s.Find(p.job, p.now) {
			if stalled, ended := e.(Stalled); ended {
				found = append(found, stalled.member)
			}
		}
		return found
	}
	waits := func(d time.Duration) life { return life{0, control.Waits, d} }
	busy, silent := life{0, control.Works, 5 * time.Minute}, life{10 * time.Second, control.Works, 0}

	p.exit("2.1", killed).register("2.2")
	if got := find(map[string]life{"0.1": busy, "1.1": busy, "2.2": waits(3 * time.Second)}); got != nil {
		t.Errorf("%v are ended for one that has waited for 3 s", got)
	}
	if got := find(map[string]life{"0.1": busy, "1.1": busy, "2.2": waits(2 * time.Minute)}); got != nil {
		t.Errorf("%v are ended for one that has waited for 2 min: they may all have so much to do", got)
	}
	if got := find(map[string]life{"0.1": busy, "1.1": waits(2 * time.Minute), "2.2": waits(2 * time.Minute)}); !slices.Equal(got, []string{"0.1"}) {
		t.Errorf("%v are ended, want 0.1, for which 1.1 has waited for 2 min", got)
	}
	if got := find(map[string]life{"0.1": silent, "1.1": silent, "2.2": waits(3 * time.Second)}); got != nil {
		t.Errorf("%v of two that are silent are ended, though the other may never come back", got)
	}
	p.exit("0.1", killed).register("0.2")
	for _, last := range []life{busy, silent} {
		if got := find(map[string]life{"0.2": waits(time.Hour), "1.1": last, "2.2": waits(time.Hour)}); got != nil {
			t.Errorf("%v are ended, and nobody has the state any more", got)
		}
	}
	silent.ago = 10 * time.Minute
	if got := find(map[string]life{"0.2": waits(time.Hour), "1.1": silent, "2.2": waits(time.Hour)}); !slices.Equal(got, []string{"1.1"}) {
		t.Errorf("%v are ended, want 1.1, which gives no sign of life", got)
	}
}

func TestWhoIsNotHeardOf(t *testing.T) {
	p := started(t, nil)
	s := NewStalls(5 * time.Second)
	hear := func() {
		for _, m := range []string{"0.1", "1.1"} {
			s.Hear(control.Pulse{Member: m, Doing: control.Waits, ForMS: 3000}, p.now)
		}
	}
	hear()
	if found := s.Find(p.job, p.now); found != nil {
		t.Errorf("at the generation's start: %v", found)
	}
	p.now = p.now.Add(4 * time.Second)
	hear()
	if found := s.Find(p.job, p.now); len(found) != 1 || found[0].(Stalled).member != "2.1" {
		t.Errorf("4 s later: %v", found)
	}
	if found := NewStalls(0).Find(p.job, p.now); found != nil {
		t.Errorf("without a limit: %v", found)
	}
}

func TestAStoppedRankIsReplaced(t *testing.T) {
	p := started(t, nil)
	p.tell(Stalled{"1.1", "sent no heartbeat for 4s", true, false}).want("SIGKILL 1.1")
	p.tell(Stalled{"1.1", "sent no heartbeat for 4s", true, false}).want()
	p.exit("1.1", killed).want("start 1.2", "note rank 1 (host h, pid 4712) sent no heartbeat for 4s: restarting it (restart 1 of 3)")
	p.register("1.2").want("commit 2: 0.1 2.1 1.2", "note generation 2: rank 1 (pid 4712 on h) died; replaced by pid 4714 as rank 2", "label 2.1 1", "label 1.2 2")
	p.tell(Stalled{"1.1", "sent no heartbeat for 9s", true, false}).want()
}

func TestARankThatHangsSaysWhere(t *testing.T) {
	p := started(t, func(r *Rules) { r.Restarts = 0 })
	p.tell(Stalled{"1.1", "kept others waiting for 1m0s (it is in its own code)", false, false}).
		want("note rank 1 (host h, pid 4712) kept others waiting for 1m0s (it is in its own code): dumping its stacks, then killing it", "SIGQUIT 1.1")
	p.wait(2 * time.Second).want("SIGKILL 1.1") // it ignored SIGQUIT
	for _, m := range []string{"1.1", "0.1", "2.1"} {
		p.exit(m, killed)
	}
	if v := p.verdict(); v.Status != control.StatusTemporary || v.Cause.Kind != control.KindTimeout || v.Cause.Rank != 1 {
		t.Errorf("verdict %+v, cause %+v", v, v.Cause)
	}
}

// Long before a late rank is killed, it is reported once and all ranks dump their stacks.
func TestALateRankIsNamed(t *testing.T) {
	p := started(t, func(r *Rules) { r.Stacks = ", in /f" })
	late := Stalled{"1.1", "keeps others waiting for 4s (it is in its own code)", false, true}
	p.tell(late).want("note rank 1 (host h, pid 4712) keeps others waiting for 4s (it is in its own code): all ranks dump their stacks, in /f", "command stop=false checkpoint=false")
	p.tell(late).want()
}

// Two ranks are released. One is stopped, and the other is still writing a file.
func TestAReleasedRankThatIsSilentIsKilled(t *testing.T) {
	for _, waits := range []bool{true, false} { // whether the remaining rank waits for the stopped one
		p, s := started(t, nil), NewStalls(time.Second)
		p.tell(step("0.1", 1, 7), ResizeAsked{NP: 1, By: "ann"})
		began, want := p.now, time.Second
		if !waits {
			p.tell(step("0.1", 2, 8))
			want *= stallSaves
		}
		for p.did = nil; len(p.did) == 0 && p.now.Sub(began) < time.Hour; p.wait(100 * time.Millisecond) {
			stays := control.Pulse{Member: "0.1", Generation: 2, Doing: control.Waits}
			if waits {
				stays.Generation, stays.ForMS = 1, float64(p.now.Sub(began).Milliseconds())
			}
			s.Hear(stays, p.now)
			s.Hear(control.Pulse{Member: "1.1", Doing: control.Saves}, p.now)
			p.tell(s.Find(p.job, p.now)...)
		}
		p.want("SIGKILL 2.1").exit("2.1", killed).want()
		if took := p.now.Sub(began) - 100*time.Millisecond; took != want {
			t.Errorf("it was killed after %v, want %v", took, want)
		}
	}
}

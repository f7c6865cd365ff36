package launcher

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/job"
)

func TestOnlyAShutdownSuspendsAJob(t *testing.T) {
	end := time.Unix(1e6, 0)
	shutdown, stop := job.DrainAsked{Leaves: true}, job.StopAsked{By: "ann@h1"}
	for _, c := range []struct {
		name, dir string
		events    []job.Event
		before    time.Duration
		kind      control.Kind // "" for success
		want      bool
	}{
		{"all agents end", "ck", []job.Event{shutdown}, time.Second, control.KindStopped, true},
		{"the last host is lost meanwhile", "ck", []job.Event{shutdown}, time.Second, control.KindHost, true},
		{"no checkpoint folder", "", []job.Event{shutdown}, time.Second, control.KindStopped, false},
		{"the user stops it meanwhile", "ck", []job.Event{shutdown, stop}, time.Second, control.KindStopped, false},
		{"it finishes meanwhile", "ck", []job.Event{shutdown}, time.Second, "", false},
		{"the program fails meanwhile", "ck", []job.Event{shutdown}, time.Second, control.KindError, false},
		{"a failure long after an upgrade", "ck", []job.Event{shutdown}, time.Hour, control.KindHost, false},
		{"a failure after a drain", "ck", []job.Event{job.DrainAsked{Host: "h1"}}, time.Second, control.KindHost, false},
	} {
		var i intents
		for _, e := range c.events {
			i.note(job.RecordOf(e, end.Add(-c.before)), true)
		}
		v := job.Verdict{OK: c.kind == "", Cause: &job.Cause{Kind: c.kind}}
		if got := i.suspends(&Options{Checkpoint: control.Checkpointing{Dir: c.dir}}, v, end); got != c.want {
			t.Errorf("%s: suspended is %v, want %v", c.name, got, c.want)
		}
	}
}

func TestInterruptedJobsThatDoNotResume(t *testing.T) {
	now := time.Unix(1e9, 0)
	for want, change := range map[string]func(*jobstore.Assessment){
		"":                    func(*jobstore.Assessment) {},
		"has no --checkpoint": func(a *jobstore.Assessment) { a.Checkpoints = false },
		"gorun stop (ann@h1)": func(a *jobstore.Assessment) { a.StoppedBy = "ann@h1" },
		"400 steps done":      func(a *jobstore.Assessment) { a.Verdict = &job.Verdict{OK: true, Summary: "400 steps done"} },
		"lost its record":     func(a *jobstore.Assessment) { a.State = jobstore.Lost },
		"resumed 5 times":     func(a *jobstore.Assessment) { a.Fruitless = 5 },
		"within 30 days":      func(a *jobstore.Assessment) { a.Written = now.AddDate(0, 0, -31) },
	} {
		a := jobstore.Assessment{State: jobstore.Interrupted, Record: jobstore.Record{Checkpoints: true, Fruitless: 4, Written: now.AddDate(0, 0, -29)}}
		change(&a)
		if v := ending(a, now); (v == nil) != (want == "") || v != nil && !strings.Contains(v.Line(), want) {
			t.Errorf("verdict %+v, want %q", v, want)
		}
	}
}

func TestRanksOfAResumedJob(t *testing.T) {
	for _, c := range []struct {
		was            [3]int // NP, MinNP, MaxNP
		resized, slots int
		want           [3]int
	}{
		{[3]int{4, 0, 0}, 0, 2, [3]int{4, 0, 0}},
		{[3]int{4, 0, 0}, 3, 8, [3]int{3, 0, 0}},
		{[3]int{8, 2, 0}, 0, 4, [3]int{4, 2, 8}},
		{[3]int{4, 0, 8}, 0, 2, [3]int{4, 4, 8}},
		{[3]int{8, 4, 0}, 3, 8, [3]int{3, 3, 3}},
	} {
		o := Options{NP: c.was[0], MinNP: c.was[1], MaxNP: c.was[2]}
		o.resize(c.resized, []hosts.Host{{Slots: c.slots}})
		if got := [3]int{o.NP, o.MinNP, o.MaxNP}; got != c.want {
			t.Errorf("%v resized to %d, on %d slots: %v, want %v", c.was, c.resized, c.slots, got, c.want)
		}
	}
}

func TestKeepersAreToldACommandThatFitsAMessage(t *testing.T) {
	short := []string{"-np", "2", "train"}
	long := abridged(slices.Concat(short, slices.Repeat([]string{"shard"}, 200000)), 2)
	if bytes := len(strings.Join(long, " ")); bytes > control.MaxMessage/4 || !slices.Equal(long[:3], short) || !slices.Equal(abridged(short, 2), short) {
		t.Errorf("%d bytes, beginning with %v", bytes, long[:3])
	}
}

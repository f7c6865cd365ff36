package launcher

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/job"
)

// tfLaunch returns a launch on host h, whose odd ranks are on host far.
func tfLaunch() *launch {
	return &launch{
		Options: Options{Bind: DefaultBind, MasterPort: 12001}, host: "h",
		sites: &sites{hello: map[string]control.AgentHello{"far": {Addr: "fd00::2", RankPorts: 12000}}},
	}
}

func tfConfigOf(t *testing.T, l *launch, slot, size, attempt int) string {
	t.Helper()
	hosts := slices.Repeat([]string{"h", "far"}, size+1)
	if l.tf.hosts == nil {
		l.tf.hosts = func() []string { return hosts[:size] }
	}
	o, err := l.order(job.Start{Slot: slot, Attempt: attempt, Place: job.Place{Host: hosts[slot], First: "h", WorldSize: size}})
	if err != nil {
		t.Fatal(err)
	}
	text, _ := envlist.Lookup(o.Env)("TF_CONFIG")
	return text
}

func TestTFConfigGivesEachRankItsOwnPort(t *testing.T) {
	l := tfLaunch()
	for attempt, far := range [][]string{{"[fd00::2]:12000", "[fd00::2]:12002"}, {"[fd00::2]:12003", "[fd00::2]:12004"}} {
		var first []string
		for slot := range 4 {
			var got struct {
				Cluster struct{ Worker []string }
				Task    struct{ Index int }
			}
			if err := json.Unmarshal([]byte(tfConfigOf(t, l, slot, 4, attempt)), &got); err != nil {
				t.Fatal(err)
			}
			w := got.Cluster.Worker
			if slot == 0 {
				first = w
			}
			if got.Task.Index != slot || !slices.Equal(w, first) || w[0] == w[2] || w[1] != far[0] || w[3] != far[1] {
				t.Errorf("attempt %d, rank %d: %+v, want rank 0's %v, with %v", attempt, slot, got, first, far)
			}
		}
	}
}

func TestWhoGetsTFConfig(t *testing.T) {
	for _, c := range []struct {
		name       string
		change     func(*launch)
		slot, size int
		want       string // a part of the value; "" for no variable
	}{
		{"a Go program", func(l *launch) { l.bin.Source = true }, 0, 2, ""},
		{"gorun's own program", func(l *launch) { l.Own = true }, 0, 2, ""},
		{"a spare", func(*launch) {}, 2, 2, ""},
		{"a process that joins a running job", func(l *launch) { l.tf.hosts = func() []string { return nil } }, 0, 2, ""},
		{"set by the user", func(l *launch) { l.Environ = []string{"TF_CONFIG=mine"} }, 0, 2, "mine"},
		{"set on the launcher's host only", func(l *launch) { l.Environ = []string{"TF_CONFIG=mine"} }, 1, 2, ""},
		{"set with -x", func(l *launch) { l.Forward = []string{"TF_CONFIG=mine"} }, 0, 2, "mine"},
		{"set by an enclosing gorun", func(l *launch) { l.Environ = []string{"TF_CONFIG=" + tfConfigOf(t, tfLaunch(), 0, 1, 1)} }, 0, 2, "fd00::2"},
		{"the most ranks", func(*launch) {}, 0, 256, `"type":"worker"`},
		{"too many ranks", func(*launch) {}, 0, 257, `"type":"gorun: TF_CONFIG lists at most 256 ranks, and this job has 257`},
		{"no ports", func(l *launch) { l.sites.hello["far"] = control.AgentHello{} }, 0, 2, `"type":"gorun: host far has no free ports`},
	} {
		l := tfLaunch()
		c.change(l)
		if got := tfConfigOf(t, l, c.slot, c.size, 0); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: TF_CONFIG=%s, want %q", c.name, got, c.want)
		}
	}
}

package sweep

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/job"
)

// steps has a repeated step, a truncated line, and a value that is reported with the next epoch's first step.
const steps = `{"step":1,"epoch":1,"loss":4,"samples":3}
{"step":2,"epoch":1,"loss":8,"samples":1}
{"step":2,"epoch":1,"loss":8,"samples":1}
{"step":3,"ep{"step":2,"epoch":1,"loss":8,"samples":1}
{"step":3,"epoch":2,"loss":2,"samples":3,"values":{"score":0.5}}
{"step":4,"epoch":2,"loss":null,"samples":1,"skipped":true,"values":{"score":0.7}}
`

func TestWhatAVerdictMeans(t *testing.T) {
	ended := func(kind control.Kind, status int, detail string) job.Verdict {
		return job.Verdict{Status: status, Cause: &job.Cause{Kind: kind, Detail: detail, Stderr: []string{"Traceback", "KeyError: 3"}}}
	}
	paused, values := ended(control.KindPaused, 75, ""), &control.Values{"score": 0.9, "size": 1}
	for _, x := range []struct {
		v            job.Verdict
		metric, more string
		fate         outcome
		want         string
	}{
		{paused, "loss", "", decided, "5 after 1: [{1 5}]"},
		{job.Verdict{OK: true}, "loss", "", decided, "2 after 2: [{1 5} {2 2}]"},
		{job.Verdict{OK: true}, "loss", `{"step":5,"epoch":2,"loss":null,"samples":1}`, decided, "loss is not finite"},
		{job.Verdict{OK: true, Values: values}, "score", "", decided, "0.9 after 2: [{1 0.5} {2 0.7}]"},
		{job.Verdict{OK: true, Values: values}, "size", "", decided, "1 after 2: [{2 1}]"},
		{paused, "score", "", decided, "0.5 after 1: [{1 0.5}]"},
		{job.Verdict{OK: true, Values: values, NotFinite: []string{"score"}}, "score", "", decided, "score is not finite"},
		{job.Verdict{OK: true, Values: values}, "scroe", "", decided, "has not reported scroe, only score, size, loss"},
		{ended(control.KindExit, 69, "exited with status 69"), "loss", "", decided, "exited with status 69: KeyError: 3"},
		{ended(control.KindStopped, 75, "was stopped by gorun stop (ann@h1)"), "loss", "", decided, "was stopped by gorun stop (ann@h1)"},
		{ended(control.KindStopped, 75, "was stopped by SIGTERM"), "loss", "", interrupted, "was stopped by SIGTERM"},
		{ended(control.KindStopped, 75, control.ByTimeLimit), "loss", "", fatal, control.ByTimeLimit},
		{ended(control.KindLaunch, 69, "no route"), "loss", "", hostFailed, "no route"},
		{ended(control.KindLaunch, 64, "bad flag"), "loss", "", fatal, "bad flag"},
		{ended(control.KindCheckpoint, 74, "failed: no space"), "loss", "", fatal, "no space"},
	} {
		path, c := filepath.Join(t.TempDir(), subjob.MetricsName), &curve{metric: x.metric}
		for _, text := range []string{steps[:60], steps + x.more + "\n"} { // read the file while it grows
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			c.follow(path)
		}
		fate, e := judge(x.v, c, 1)
		got := e.Cause
		if e.Event == reached {
			got = fmt.Sprintf("%v after %d: %v", *e.Value, e.Epochs, e.Curve)
		}
		if fate != x.fate || got != x.want {
			t.Errorf("%s: fate %d, %q; want %d, %q", x.metric, fate, got, x.fate, x.want)
		}
	}
}

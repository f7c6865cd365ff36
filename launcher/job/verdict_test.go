package job

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestVerdictForPeople(t *testing.T) {
	cause := Cause{Rank: 2, Host: "h", PID: 4711, Kind: control.KindExit, Detail: "exited with status 3", Step: 120}
	for _, c := range []struct {
		v    Verdict
		want string
	}{
		{Verdict{Job: "7f3a", OK: true, Summary: "test accuracy 97.9 % · 3 epochs · 38 s"}, "test accuracy 97.9 % · 3 epochs · 38 s"},
		{Verdict{Job: "7f3a", Cause: &cause}, "job 7f3a failed: rank 2 (host h, pid 4711) exited with status 3 at step 120"},
		{
			Verdict{Job: "7f3a", Cause: &cause, Saved: "ck/step-100", Resume: "gorun --resume x"},
			"job 7f3a failed: rank 2 (host h, pid 4711) exited with status 3 at step 120; newest checkpoint ck/step-100: resume with gorun --resume x",
		},
		{
			Verdict{Job: "7f3a", Cause: &Cause{Rank: -1, Kind: control.KindStopped, Detail: "was stopped by SIGINT", Step: 9}},
			"job 7f3a was stopped by SIGINT at step 9",
		},
		{
			Verdict{Job: "7f3a", Cause: &Cause{Rank: 0, Host: "h", Kind: control.KindError, Detail: "failed: two\nlines\x1b[1m"}},
			"job 7f3a failed: rank 0 (host h) failed: two lines [1m",
		},
		{
			Verdict{Job: "7f3a", Cause: &Cause{Rank: 0, Host: "h", Kind: control.KindError, Detail: "failed: Save is called in a loop: call it afterwards", Step: 20}},
			"job 7f3a failed: rank 0 (host h) failed: Save is called in a loop: call it afterwards (at step 20)",
		},
		{ // the detail already names the step
			Verdict{Job: "7f3a", Cause: &Cause{Rank: 0, Host: "h", Kind: control.KindNonFinite, Detail: "got a non-finite value: the loss at step 21; mend it", Step: 20}},
			"job 7f3a failed: rank 0 (host h) got a non-finite value: the loss at step 21; mend it",
		},
	} {
		if got := c.v.Line(); got != c.want {
			t.Errorf("line\n%s\nwant\n%s", got, c.want)
		}
	}
}

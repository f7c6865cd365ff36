package launcher

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/job"
)

func TestJobStopsBeforeTimeLimit(t *testing.T) {
	const m = time.Minute
	for _, c := range []struct {
		name, checkpoint    string
		first, later, grace time.Duration // the scheduler's answers, 0 for none, and --grace
		kills               bool
		at, within          time.Duration // of the stop request
	}{
		{"SIGKILL at the limit", "ck", 60 * m, 60 * m, 0, true, 59 * m, 50 * time.Second},
		{"a long grace", "ck", 60 * m, 60 * m, 5 * m, false, 55 * m, 0},
		{"a short job", "ck", m, m, 0, false, m / 2, 0},
		{"an extension", "ck", 60 * m, 90 * m, 0, false, 89 * m, 0},
		{"a stale answer", "ck", 60 * m, 61 * m, 0, false, 59 * m, 0},
		{"no second answer", "ck", 60 * m, 0, 0, false, 59 * m, 0},
		{"no answer", "ck", 0, 0, 0, false, 0, 0},
		{"nothing to save", "", 60 * m, 60 * m, 0, true, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, answer := time.Now(), c.first
			o := Options{Grace: c.grace, timeLimit: func(context.Context) (allocation.TimeLimit, error) {
				defer func() { answer = c.later }()
				if answer == 0 {
					return allocation.TimeLimit{}, errors.New("no answer")
				}
				return allocation.TimeLimit{End: began.Add(answer), Kills: c.kills}, nil
			}}
			o.Checkpoint.Dir = c.checkpoint
			var at, within time.Duration
			d := newDeadlines(o, func(e job.Event) { at, within = time.Since(began), e.(job.StopAsked).Within })
			d.stopBeforeLimit(t.Context(), func(string) {})
			if at != c.at || within != c.within {
				t.Errorf("%s: stops after %v within %v, want after %v within %v", c.name, at, within, c.at, c.within)
			}
		})
	}
}

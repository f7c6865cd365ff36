package view

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheEndWaitsForAViewThatAsksForTime(t *testing.T) {
	for name, c := range map[string]struct {
		takes, hurry, want time.Duration
		lines              int
	}{
		"in time": {50 * time.Second, time.Hour, 50 * time.Second, 0},
		"late":    {time.Hour, time.Hour, time.Minute, 1},
		"Ctrl-C":  {time.Hour, 10 * time.Second, 10 * time.Second, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			asked := false
			r := &recorder{fail: func(ctx context.Context) error {
				if !asked {
					Extend(ctx, time.Minute)
				}
				asked = true
				select {
				case <-time.After(c.takes):
				case <-ctx.Done():
				}
				return ctx.Err()
			}}
			s := r.leading(Source{Name: "view"})
			defer time.AfterFunc(c.hurry, s.Hurry).Stop()
			if took, lines := end(s), r.after(time.Second).lines; took < c.want || took > c.want+gatherFor || len(lines) != c.lines {
				t.Errorf("%s: the end took %v and said %q, want %v and %d lines", name, took, lines, c.want, c.lines)
			}
		})
	}
}

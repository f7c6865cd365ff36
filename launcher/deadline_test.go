package launcher

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/job"
)

func TestPlatformsDeadline(t *testing.T) {
	for _, c := range []struct {
		platform, flag time.Duration
		signal         syscall.Signal
		want           time.Duration
	}{
		{0, 0, syscall.SIGTERM, 0},
		{0, time.Minute, syscall.SIGTERM, 0},
		{30 * time.Second, 0, syscall.SIGTERM, 25 * time.Second},
		{2 * time.Minute, time.Second, syscall.SIGTERM, 110 * time.Second},
		{30 * time.Second, time.Minute, syscall.SIGTERM, time.Minute},
		{30 * time.Second, 0, syscall.SIGINT, 0},
	} {
		o := Options{Grace: c.flag}
		o.Adopt(platform.Places{Grace: c.platform}, func(string) bool { return c.flag > 0 })
		var told job.Event
		newDeadlines(o, func(e job.Event) { told = e }).stop(job.StopAsked{Signal: c.signal})
		if want := (job.StopAsked{Signal: c.signal, Within: c.want}); told != want {
			t.Errorf("the platform's grace is %v, --grace %v: %+v, want %+v", c.platform, c.flag, told, want)
		}
	}
}

func TestSlurmsDeadline(t *testing.T) {
	const config = "KillOnBadExit           = 0\nKillWait                = 30 sec\nOverTimeLimit           = "
	for _, c := range []struct {
		name, config, state string
		end, want           time.Duration // relative to the signal
	}{
		{"cancelled", config + "0 min", "COMPLETING", 0, 25 * time.Second},
		{"a warning", config + "0 min", "RUNNING", 5 * time.Minute, 5*time.Minute + 25*time.Second},
		{"a warning with overtime", config + "2 min", "RUNNING", -time.Minute, time.Minute + 25*time.Second},
		{"a warning with endless overtime", config + "UNLIMITED", "RUNNING", time.Minute, 0},
		{"a job that runs past its end", config + "0 min", "RUNNING", -time.Minute, 0},
		{"no answer about the job", config + "0 min", "", 0, 0},
		{"no configuration", "", "COMPLETING", 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			const slow = time.Second
			began := time.Now()
			s := &slurmJob{id: "7", scontrol: func(context.Context, ...string) string {
				<-time.After(slow)
				if c.state == "" {
					return ""
				}
				return fmt.Sprintf("JobId=7 ArrayJobId=7 JobState=%s EndTime=%d\nJobId=8 ArrayJobId=7 JobState=CANCELLED EndTime=Unknown\n", c.state, began.Add(c.end).Unix())
			}}
			s.configure(c.config)
			var told []job.Event
			d := newDeadlines(Options{slurm: s}, func(e job.Event) { told = append(told, e) })
			d.stop(job.StopAsked{Signal: syscall.SIGTERM})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			d.askSlurm(ctx)
			want := []job.Event{job.StopAsked{Signal: syscall.SIGTERM}}
			if c.want > 0 {
				want = append(want, job.StopAsked{Signal: syscall.SIGTERM, Relayed: true, Within: c.want - slow})
			}
			if !slices.Equal(told, want) {
				t.Errorf("%s: %+v, want %+v", c.name, told, want)
			}
		})
	}
}

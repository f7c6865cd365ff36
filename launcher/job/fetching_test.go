package job

import (
	"testing"
	"time"
)

func TestStartTimeoutBeginsAfterTheDownload(t *testing.T) {
	p := &play{t: t, now: time.Unix(1000, 0)}
	p.job = New(Rules{Job: "7f3a", Host: "h", NP: 2, Source: true, StartTimeout: time.Minute, Grace: time.Second}, p.now)
	p.job.Begin(p.now)
	p.tell(fetching{"0.1", "1 MB so far"}).wait(time.Hour).want("note 1 MB so far")
	p.tell(Started{"0.1", 1}, Started{"1.1", 2})
	if got := p.job.mustRegister(p.job.members["1.1"]).Sub(p.now); got != time.Minute {
		t.Errorf("the second rank has %v to register, want 1m", got)
	}
}

package job

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// An outage is the period without completed steps after a rank is lost or stalls. It ends with the first step of a
// later generation.
type outage struct {
	since time.Time // zero for none
	gen   uint64    // the generation that failed
}

func (o *outage) begin(gen uint64, now time.Time) {
	if gen == 0 {
		return // training has not begun
	}
	if o.since.IsZero() {
		o.since = now
	}
	o.gen = gen
}

// ends reports whether step report r ends the outage, because it comes from a generation after the one that failed.
func (o *outage) ends(r control.Report) bool { return !o.since.IsZero() && r.Generation > o.gen }

// trains ends the current outage and emits a Resumed action, if step report r shows that training has resumed after
// a failure.
func (j *Job) trains(r control.Report, now time.Time) {
	if !j.outage.ends(r) {
		return
	}
	j.do(Resumed{step: r.Step, after: now.Sub(j.outage.since)})
	j.outage = outage{}
}

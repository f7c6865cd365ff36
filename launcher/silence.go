package launcher

import (
	"cmp"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/membership"
)

const maxHostTimeout = time.Hour

// hostTimeout returns how long the job waits for a silent host.
func (o *Options) hostTimeout() time.Duration {
	return cmp.Or(o.HostTimeout, control.DefaultHostTimeout)
}

// eventOfSighting returns what gossip's view of an agent means for the job. Only evidence of death loses the host. The
// job's own policy decides about silence.
func eventOfSighting(s membership.Sighting) job.Event {
	switch {
	case s.State == rendezvous.Leaving:
		return job.HostLost{Host: s.Host, Why: agentLeft}
	case s.State == rendezvous.Dead && !s.Silent:
		return job.HostLost{Host: s.Host, Why: job.Unanswered}
	}
	return job.HostPaused{Host: s.Host, Over: s.State == rendezvous.Registered, Unreachable: s.Silent}
}

package hostsel

import (
	"cmp"
	"context"
	"regexp"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

// noAnswer matches the errors of ssh for a host that is silent, but has not refused the connection.
var noAnswer = regexp.MustCompile(`(Connection|Operation) timed out|port \d+ timed out|No route to host|Network is unreachable|Temporary failure in name resolution`)

// outlastOutage calls login, and repeats it for up to --host-timeout while a host of a scheduler's allocation is
// silent. A host that the user has named may be a mistake, and an elastic job can start without the host, so these
// get one attempt.
func (s *Selector) outlastOutage(ctx context.Context, login func() error) error {
	o := &s.env.Options
	if s.granted.Scheduler == "" || o.MinNP > 0 && o.MinNP < o.NP {
		return login()
	}
	began, limit := time.Now(), cmp.Or(o.HostTimeout, control.DefaultHostTimeout)
	return retry.Backoff{First: time.Second / 2, Max: 2 * time.Second}.Do(ctx, func(try int) (again bool, err error) {
		if err = login(); err == nil || !noAnswer.MatchString(err.Error()) || time.Since(began) >= limit {
			return false, err
		}
		if log, invalid := s.env.Logger(); try == 1 && invalid == nil {
			log.Warn().Msgf("warning: %v: trying again for up to %v", err, limit)
		}
		return true, err
	})
}

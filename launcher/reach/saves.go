package reach

import (
	"context"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// awaitSaves asks the agent to exit. If its ranks have lost the launcher, awaitSaves waits until they have saved a
// checkpoint, or ctx is done.
func (a *Agent) awaitSaves(ctx context.Context) {
	_ = a.in.Close() // the process may have exited
	wait := func(limit time.Duration) {
		select {
		case <-a.ended:
		case <-ctx.Done():
		case <-time.After(limit):
		}
	}
	wait(a.leave)
	if a.stderr.reason() == control.AgentSaves {
		wait(control.SavePatience)
	}
}

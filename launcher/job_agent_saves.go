package launcher

import (
	"context"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// announceSavesAfter is how long an agent waits for its ranks before it tells its parent why it has not exited. It
// is shorter than the time that any parent allows.
const announceSavesAfter = time.Second

// awaitSaves gives the ranks time to save a checkpoint, when the agent ends without an order from the launcher. It
// returns as soon as the launcher answers, because the job then continues without this host.
func (h *hostAgent) awaitSaves(warn func(line string)) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), control.SavePatience)
	defer cancel()
	asking.Go(func() {
		if _, err := h.client.Current(ctx); err == nil {
			cancel()
		}
	})
	defer time.AfterFunc(announceSavesAfter, func() { warn(control.AgentSaves) }).Stop()
	h.agent.AwaitSaves(ctx)
}

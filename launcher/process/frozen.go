package process

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

// frozenEvery is how often an Agent checks whether a worker process or one of its descendants has been stopped by a
// signal.
const frozenEvery = 400 * time.Millisecond

// watchFrozen posts a job.Frozen event when a worker process is stopped by a signal that the agent didn't send, and
// when it continues. For programs that send no heartbeats, this is the only way to notice.
func (a *Agent) watchFrozen(member string, pid int) (stop func()) {
	over := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(frozenEvery)
		defer tick.Stop()
		before, reported := 0, 0
		for {
			select {
			case <-tick.C:
			case <-over:
				return
			}
			now := stoppedIn(pid)
			if a.paused() {
				now = 0
			}
			if now == before && now != reported { // seen twice, so it is not the end of a pause
				reported = now
				a.post(job.Frozen{Member: member, PID: now})
			}
			before = now
		}
	})
	return func() {
		close(over)
		watching.Wait()
	}
}

func (a *Agent) paused() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.guard != nil
}

// stoppedIn returns a stopped process among pid and its descendants, or 0. To stay cheap, it follows only
// the children of main threads.
func stoppedIn(pid int) int {
	if Paused(pid) {
		return pid
	}
	list, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid)) // without it, only pid is watched
	for field := range strings.FieldsSeq(string(list)) {
		if child, err := strconv.Atoi(field); err == nil {
			if stopped := stoppedIn(child); stopped != 0 {
				return stopped
			}
		}
	}
	return 0
}

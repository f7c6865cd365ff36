package job

import (
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

// fetching reports that an agent is still downloading the files that a worker process needs.
type fetching struct{ Member, Line string }

func (fetching) isEvent() {}

// awaitFiles suspends the start timeout of the processes that wait for a download. Their agent reports NotStarted if
// the download stalls.
func (j *Job) awaitFiles(e fetching) {
	first := j.members[e.Member]
	if first == nil {
		return
	}
	j.at(first.host).note("%s", words.Line(e.Line))
	for _, c := range j.candidates() {
		if c.host == first.host && c.pid == 0 {
			c.fetching = true
		}
	}
}

// confirmStart records the PID of c. If c had to wait for its files, its start timeout begins now.
func (c *candidate) confirmStart(pid int, now time.Time) {
	c.pid = pid
	if c.fetching {
		c.fetching, c.started = false, now
	}
}

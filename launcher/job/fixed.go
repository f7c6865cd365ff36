package job

import "errors"

// errFixed is the error for resizing or draining a job whose program can't handle membership changes.
var errFixed = errors.New("the program needs a fixed set of ranks: a Python program can change them only inside hvd.elastic.run")

// stallFixed is how many heartbeat timeouts a busy rank may keep its peers waiting, if the program can't handle
// membership changes. It replaces the shorter control.StallWorks, because killing a rank ends such a job. By
// default it yields 30 minutes, like torch's timeout. Ranks that have finished wait indefinitely.
const stallFixed = 360

// fixed reports whether the program can't handle membership changes. If so, there is only one generation, and
// losing a rank ends the job.
func (j *Job) fixed() bool {
	for _, c := range j.members {
		if c.fixed {
			return true
		}
	}
	return false
}

package job

import "errors"

// errFixed is why a job with fixed ranks is neither resized nor moved.
var errFixed = errors.New("its program needs the ranks that it has: a Python program can change them only inside hvd.elastic.run")

// stallFixed takes the place of control.StallWorks, because to give up a fixed rank ends the job. By default
// it makes 30 minutes, as torch's timeout is. Ranks that have finished wait for any time.
const stallFixed = 360

// fixed says whether the program can't go on with other ranks. Then no generation follows, and a lost rank
// ends the job.
func (j *Job) fixed() bool {
	for _, c := range j.members {
		if c.fixed {
			return true
		}
	}
	return false
}

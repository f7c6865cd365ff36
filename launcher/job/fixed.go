package job

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/launcher/words"
)

// errSameRanks is wrapped by the errors for resizing or draining a job whose program doesn't allow it.
var errSameRanks = errors.New("the program needs a fixed set of ranks")

// errFixed is the error for resizing or draining a job whose program can't handle membership changes.
var errFixed = fmt.Errorf("%w: a Python program can change them only inside hvd.elastic.run; "+
	"Trainer, Lightning and gorun.recovery only replace failed ranks", errSameRanks)

// stallFixed limits how long a busy rank may keep its peers waiting, as a multiple of the heartbeat timeout, in a
// program that can't handle membership changes. Killing a rank ends such a job, so the limit is longer than the
// usual one, control.StallWorks. With the default heartbeat timeout it is 30 minutes, like torch.distributed's
// timeout. There is no limit if the waiting ranks have already finished training.
const stallFixed = 360

// fixed reports whether the program can't handle membership changes. If so, the job keeps its initial ranks, and
// losing one ends the job.
func (j *Job) fixed() bool {
	for _, c := range j.members {
		if c.fixed {
			return true
		}
	}
	return false
}

// errFixedSize is the error for resizing a job whose program has called Session.FixSize.
var errFixedSize = errors.New("the program has divided its data among the current ranks: only a new job can have another -np")

// fixSize keeps the job at its current number of ranks from now on.
func (j *Job) fixSize() {
	np := len(j.gen.Members)
	if j.sizeFixed || np == 0 || j.gen.Emergency {
		return
	}
	if j.NP != np || j.elastic() && j.MinNP != j.top {
		j.note("the program has divided its data among %s: the job keeps that size", words.Plural(np, "rank"))
	}
	j.sizeFixed, j.NP, j.top = true, np, np
	if j.elastic() {
		j.MinNP = np
	}
	j.trim()
}

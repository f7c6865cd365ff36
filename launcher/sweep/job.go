package sweep

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
)

// Names of the entries in a sweep's directory, besides the state file.
const (
	trialPrefix     = "trial-"
	checkpointsName = "checkpoints"
)

// A trialJob is a gorun job that trains one trial up to its next ASHA rung, or to completion without ASHA. A trial
// may need several jobs.
type trialJob struct {
	subjob.Job
	trial   *trial
	slots   slots
	began   time.Time
	curve   curve
	stopped bool // the sweep stopped the job
}

func trialName(t *trial) string { return fmt.Sprintf("%s%03d", trialPrefix, t.number) }

// command returns the gorun arguments for a trial's job. The user's flags come after the defaults so that they
// override them.
func (r *runner) command(l *trialJob) []string {
	threads, _ := r.lookup(control.ThreadsVariable)
	flags := []string{"--grace", "30s", "--elastic-timeout", "0", "--threads", cmp.Or(threads, "1")} // trials share their hosts
	if openMP, _ := r.lookup("OMP_NUM_THREADS"); openMP != "" {
		flags = append(flags, "--env", "OMP_NUM_THREADS="+openMP)
	}
	if r.saves() {
		flags = append(flags, "--checkpoint", r.checkpoints(l.trial), "--resume", "--checkpoint-keep", "1")
	}
	if _, alone := l.slots[""]; !alone {
		flags = append(flags, "--only", l.slots.String())
	}
	return slices.Concat(flags, r.Flags, []string{
		"--np", strconv.Itoa(l.slots.total()), "--stop-after", strconv.Itoa(r.study.rungs[l.trial.rung]),
	}, l.Flags(), []string{"--", r.program}, r.study.space.arguments(l.trial.point, l.trial.number))
}

// stop asks the job to checkpoint and exit. After a second call, the job exits immediately unless it is still
// saving.
func (l *trialJob) stop() {
	l.stopped = true
	l.Stop()
}

// follow reads the job's new metrics.
func (l *trialJob) follow() { l.curve.follow(filepath.Join(l.Dir, subjob.MetricsName)) }

package sweep

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/subjob"
)

// What a sweep's folder has, beside its state.
const (
	trialPrefix     = "trial-"
	checkpointsName = "checkpoints"
)

// leg is one job of a trial: it trains up to the trial's next rung.
type leg struct {
	subjob.Job
	trial   *trial
	slots   slots
	began   time.Time
	curve   curve
	stopped bool // by the sweep
}

func trialName(t *trial) string { return fmt.Sprintf("%s%03d", trialPrefix, t.number) }

// command is the arguments of a leg's gorun. The user's flags come after the defaults that they override.
func (r *runner) command(l *leg) []string {
	threads, _ := r.lookup("OMP_NUM_THREADS")
	if threads == "" {
		threads = "1" // each job would take all processors of its host for its own
	}
	flags := []string{"--grace", "30s", "--elastic-timeout", "0", "--env", "OMP_NUM_THREADS=" + threads}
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

// stop has the job save and end. Asked again, it ends at once unless it still has to save.
func (l *leg) stop() {
	l.stopped = true
	l.Stop()
}

// follow reads what the job has measured since.
func (l *leg) follow() { l.curve.follow(filepath.Join(l.Dir, subjob.MetricsName)) }

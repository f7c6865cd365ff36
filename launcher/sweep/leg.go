package sweep

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/process"
)

// What a sweep's folder has, beside its state.
const (
	trialPrefix     = "trial-"
	checkpointsName = "checkpoints"
	logName         = "log"
	metricsName     = "metrics.jsonl"
	verdictName     = "verdict.json"
)

// leg is one job of a trial: it trains up to the trial's next rung.
type leg struct {
	trial   *trial
	slots   slots
	dir     string
	began   time.Time
	curve   curve
	process *os.Process
	stopped bool  // by the sweep
	err     error // of its gorun, once that has ended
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
		"--metrics", filepath.Join(l.dir, metricsName), "--verdict", filepath.Join(l.dir, verdictName), "--", r.program,
	}, r.study.space.arguments(l.trial.point, l.trial.number))
}

// start starts a leg's gorun, which dies with this process. The leg arrives at ended when it is over.
func (l *leg) start(cmd *exec.Cmd, ended chan<- *leg) error {
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(l.dir, verdictName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	log, err := os.OpenFile(filepath.Join(l.dir, logName), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the job has its own
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, process.GroupOfItsOwn()
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the kernel ends the job with the thread that has started it
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		if started <- err; err == nil {
			l.err = cmd.Wait()
			ended <- l
		}
	}()
	err = <-started
	l.process = cmd.Process
	return err
}

// stop has the job save and end. Asked again, it ends at once unless it still has to save.
func (l *leg) stop() {
	l.stopped = true
	_ = l.process.Signal(syscall.SIGTERM) // it may have ended
}

// follow reads what the job has measured since.
func (l *leg) follow() { l.curve.follow(filepath.Join(l.dir, metricsName)) }

// verdict is how the job has ended, also where its gorun could not say.
func (l *leg) verdict() (v job.Verdict) {
	text, err := os.ReadFile(filepath.Join(l.dir, verdictName))
	if err == nil && json.Unmarshal(text, &v) == nil && (v.OK || v.Cause != nil) {
		return v
	}
	v.Cause = &job.Cause{Kind: control.KindStopped, Detail: fmt.Sprintf("its gorun has left no verdict: %v", l.err)}
	if exit, ok := errors.AsType[*exec.ExitError](l.err); ok && exit.Exited() {
		v.Status, v.Cause.Kind = control.StatusCheckpoint, control.KindCheckpoint // it could not write
	}
	return v
}

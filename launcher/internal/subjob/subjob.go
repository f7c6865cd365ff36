// Package subjob runs a job in a child gorun process, for commands that run many jobs. The job's
// output, metrics and verdict go to files in a separate folder.
package subjob

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/process"
)

// The files in a job's folder.
const (
	LogName     = "log"
	MetricsName = "metrics.jsonl"
	VerdictName = "verdict.json"
)

// Job is one child gorun.
type Job struct {
	Dir string

	process *os.Process
	err     error // of the process, once it has ended
}

// Flags returns the flags that make gorun write its metrics and verdict to the job's folder.
func (j *Job) Flags() []string {
	return []string{"--metrics", filepath.Join(j.Dir, MetricsName), "--verdict", filepath.Join(j.Dir, VerdictName)}
}

// Start starts cmd, which dies with this process. If it succeeds, another goroutine calls ended when cmd has exited.
func (j *Job) Start(cmd *exec.Cmd, ended func()) error {
	if err := os.MkdirAll(j.Dir, 0o755); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(j.Dir, VerdictName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	log, err := os.OpenFile(filepath.Join(j.Dir, LogName), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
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
		started <- err
		if err == nil {
			j.err = cmd.Wait()
			ended()
		}
	}()
	err = <-started
	j.process = cmd.Process
	return err
}

// Stop asks the job to save and end. Asked again, it ends at once unless it still has to save.
func (j *Job) Stop() {
	_ = j.process.Signal(syscall.SIGTERM) // it may have ended
}

// Verdict returns how the job has ended, even if its gorun wrote no verdict.
func (j *Job) Verdict() (v job.Verdict) {
	text, err := os.ReadFile(filepath.Join(j.Dir, VerdictName))
	if err == nil && json.Unmarshal(text, &v) == nil && (v.OK || v.Cause != nil) {
		return v
	}
	v.Cause = &job.Cause{Rank: -1, Kind: control.KindStopped, Detail: fmt.Sprintf("its gorun has left no verdict: %v", j.err)}
	if exit, ok := errors.AsType[*exec.ExitError](j.err); ok && exit.Exited() {
		v.Status, v.Cause.Kind = control.StatusCheckpoint, control.KindCheckpoint // it could not write
	}
	return v
}

// ReadSteps calls add for each complete line of a metrics file from a byte offset on, and returns the
// offset to continue from. A missing file has no lines: the job's verdict has the reason.
func ReadSteps(path string, offset int64, add func(journal.Metrics)) int64 {
	f, err := os.Open(path)
	if err != nil {
		return offset
	}
	defer func() { _ = f.Close() }() // only read from
	lines := bufio.NewReader(io.NewSectionReader(f, offset, math.MaxInt64-offset))
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return offset // the rest of it is yet to be written
		}
		offset += int64(len(line))
		var m journal.Metrics
		if json.Unmarshal(line, &m) == nil { // a job that was killed leaves half a line
			add(m)
		}
	}
}

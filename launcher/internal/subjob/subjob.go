// Package subjob runs a job in a child gorun process, for commands that run many jobs. Each job's output, metrics
// and verdict are written to files in its own directory.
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

// Names of the files in a job's directory.
const (
	LogName     = "log"
	MetricsName = "metrics.jsonl"
	VerdictName = "verdict.json"
)

// A Job is a training job that runs in a child gorun process. Its log, metrics and verdict (the JSON record of how
// it ended) are written to Dir.
type Job struct {
	Dir string

	process *os.Process
	err     error // the result of waiting for the process
}

// Flags returns the flags that make gorun write the job's metrics and final result (--verdict) to the job's
// directory.
func (j *Job) Flags() []string {
	return []string{"--metrics", filepath.Join(j.Dir, MetricsName), "--verdict", filepath.Join(j.Dir, VerdictName)}
}

// Start starts cmd so that it is killed if this process dies. If Start succeeds, ended is called from another
// goroutine when cmd exits.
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
	defer func() { _ = log.Close() }() // the child has its own descriptor
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, process.GroupOfItsOwn()
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the parent-death signal fires when this thread exits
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

// Stop asks the job to checkpoint and exit. After a second call, the job exits immediately unless it is still
// saving.
func (j *Job) Stop() {
	_ = j.process.Signal(syscall.SIGTERM) // the process may have exited already
}

// Verdict returns the record of how the job ended, which the child process writes when it exits. If the child wrote
// none, Verdict returns one that describes a failure.
func (j *Job) Verdict() (v job.Verdict) {
	text, err := os.ReadFile(filepath.Join(j.Dir, VerdictName))
	if err == nil && json.Unmarshal(text, &v) == nil && (v.OK || v.Cause != nil) {
		return v
	}
	v.Cause = &job.Cause{Rank: -1, Kind: control.KindStopped, Detail: fmt.Sprintf("its launcher left no verdict: %v", j.err)}
	if exit, ok := errors.AsType[*exec.ExitError](j.err); ok && exit.Exited() {
		// It exited normally, so writing the verdict must have failed.
		v.Status, v.Cause.Kind = control.StatusCheckpoint, control.KindCheckpoint
	}
	return v
}

// ReadSteps calls add for each complete line of a metrics file, starting at a byte offset, and returns the offset
// to continue from. A missing file is treated as empty, since the job's verdict reports the cause.
func ReadSteps(path string, offset int64, add func(journal.Metrics)) int64 {
	f, err := os.Open(path)
	if err != nil {
		return offset
	}
	defer func() { _ = f.Close() }() // opened read-only
	lines := bufio.NewReader(io.NewSectionReader(f, offset, math.MaxInt64-offset))
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return offset // the last line is still incomplete
		}
		offset += int64(len(line))
		var m journal.Metrics
		if json.Unmarshal(line, &m) == nil { // a killed job may leave a partial line
			add(m)
		}
	}
}

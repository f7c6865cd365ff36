package launcher

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	discoverWithin = 30 * time.Second
	discoverBytes  = 8 << 20 // enough for the largest host list, with long names
)

var (
	errTooLong = errors.New("too much output")
	errLate    = errors.New("too late")
)

// Discover runs a host discovery script and returns the hosts that a job may use. As in Horovod, the script prints
// one host or host:slots per line. A signal kills the script and its child processes.
func Discover(script string, signals <-chan os.Signal) ([]hosts.Host, error) {
	return discover(script, signals, discoverWithin)
}

func discover(script string, signals <-chan os.Signal, within time.Duration) ([]hosts.Host, error) {
	path, err := filepath.Abs(script) // a file, not a name in PATH
	if err != nil {
		return nil, refuse("--discovery-script %s: %v", script, err)
	}
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, refuse("--discovery-script %s: no such file", script)
	case err != nil:
		return nil, refuse("--discovery-script %s: %v", script, words.Reason(err))
	case info.IsDir():
		return nil, refuse("--discovery-script %s: is a directory, want a program that prints hosts", script)
	case info.Mode()&0o111 == 0:
		return nil, refuse("--discovery-script %s: is not executable: chmod +x it", script)
	}
	ctx, done := untilSignal(signals)
	defer func() { _ = done() }() // the signal is read from ctx
	ctx, cancel := context.WithTimeoutCause(ctx, within, errLate)
	defer cancel()
	out := &limited{most: discoverBytes}
	said := &process.Stream{Label: new(atomic.Int32), Emit: func(int, []byte, []byte) {}, Watch: &process.Tailer{}}
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdout, cmd.Stderr = out, said
	cmd.SysProcAttr = process.GroupOfItsOwn()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	runtime.LockOSThread() // the parent-death signal is tied to the starting thread
	err = cmd.Run()
	runtime.UnlockOSThread()
	said.Flush()
	failed := func(format string, args ...any) error {
		text := fmt.Sprintf("--discovery-script %s: ", script) + fmt.Sprintf(format, args...)
		return &Refusal{Status: control.StatusNoHost, Text: text, Lines: said.Watch.Tail().Lines}
	}
	var stopped errSignalled
	var ended *exec.ExitError
	switch {
	case errors.As(context.Cause(ctx), &stopped):
		return nil, &Refusal{Status: 128 + int(stopped.signal), Text: fmt.Sprintf("--discovery-script %s: %v", script, stopped)}
	case ctx.Err() != nil:
		return nil, failed("did not finish within %v and was killed", within)
	case out.over:
		return nil, failed("printed more than %d MiB: want one host per line", discoverBytes>>20)
	case errors.As(err, &ended):
		if e := process.EndingOf(ended.ProcessState); e.Signal != 0 {
			return nil, failed("was killed by %s", words.Signal(e.Signal))
		}
		return nil, failed("exited with status %d", ended.ExitCode())
	case err != nil:
		return nil, refuse("--discovery-script %s: %v: a script must begin with a line such as #!/bin/sh", script, words.Reason(err))
	case len(bytes.TrimSpace(out.text)) == 0:
		return nil, failed("printed no hosts: want one per line, such as h1 or h1:4")
	}
	all, err := hosts.ParseFile("output of "+script, out.text)
	if err != nil {
		return nil, refuse("--discovery-script: %v", err)
	}
	return all, nil
}

// limited is an io.Writer that buffers a limited number of bytes. A write that exceeds the limit fails, as do all
// later writes.
type limited struct {
	text []byte
	most int
	over bool
}

func (l *limited) Write(p []byte) (int, error) {
	if l.over = l.over || len(l.text)+len(p) > l.most; l.over {
		return 0, errTooLong
	}
	l.text = append(l.text, p...)
	return len(p), nil
}

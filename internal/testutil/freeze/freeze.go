// Package freeze stops processes for tests.
//
// SIGSTOP is asynchronous: when kill returns, the threads of the process may still run and answer requests.
package freeze

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const hangTimeout = 2 * time.Minute

// Process sends SIGSTOP to a process and waits until all its threads have stopped or exited. The error is
// syscall.ESRCH if the process does not exist.
func Process(pid int) error {
	if pid <= 0 {
		return fmt.Errorf("cannot stop process %d", pid)
	}
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return fmt.Errorf("stopping process %d: %w", pid, err)
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); ; <-tick.C {
		now, err := states(pid)
		if err != nil || strings.Trim(now, "TtZX") == "" {
			return err
		}
		if time.Since(began) > hangTimeout {
			return fmt.Errorf("process %d is in state %s, %v after SIGSTOP", pid, now, hangTimeout)
		}
	}
}

// states returns a letter for each thread of a process, as ps prints it. Outside Linux, it returns one letter for the
// whole process. A process that has exited has none.
func states(pid int) (string, error) {
	if runtime.GOOS != "linux" {
		out, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(pid)).Output()
		if _, exited := errors.AsType[*exec.ExitError](err); exited {
			return "", nil
		}
		out = bytes.TrimSpace(out)
		return string(out[:min(len(out), 1)]), err
	}
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	var letters []byte
	for _, path := range threads {
		stat, _ := os.ReadFile(path) // the thread may have exited
		// The format is "PID (NAME) STATE ...", and NAME may contain parentheses.
		if end := bytes.LastIndex(stat, []byte(") ")); end >= 0 {
			letters = append(letters, stat[end+2])
		}
	}
	return string(letters), err
}

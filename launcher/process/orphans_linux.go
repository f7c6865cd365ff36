package process

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	reapPause = 100 * time.Millisecond // delay between scans, since many processes may exit together
	reapOwn   = 5 * time.Second        // time left for os/exec to reap a command that this process started
)

// adoptOrphans makes this process a subreaper, so that it can wait for the orphaned descendants of its worker
// processes. This affects all children of the process.
func adoptOrphans() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// reapOrphans reaps exited orphans until over is closed. Zombies would otherwise use up the kernel's limited PIDs.
func (a *Agent) reapOrphans(over <-chan struct{}) {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, unix.SIGCHLD)
	defer signal.Stop(ended)
	seen := map[int]time.Time{} // when zombies that may be this process's own commands were first seen
	for {
		again := (<-chan time.Time)(nil)
		if len(seen) > 0 {
			again = time.After(reapOwn)
		}
		select {
		case <-ended:
		case <-again:
		case <-over:
			return
		}
		now := time.Now()
		still := map[int]time.Time{}
		for _, pid := range children(os.Getpid()) {
			switch ownerOf(pid) {
			case orphans:
				reapNow(pid)
			case unclear:
				since, known := seen[pid]
				if !known {
					since = now
				}
				if now.Sub(since) < reapOwn || a.runs(pid) {
					still[pid] = since
					continue
				}
				reapNow(pid)
			}
		}
		seen = still
		select {
		case <-time.After(reapPause):
		case <-over:
			return
		}
	}
}

// runs reports whether pid is a worker process that this agent started. Such a process is reaped by its own
// goroutine.
func (a *Agent) runs(pid int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.procs {
		if p.cmd.Process.Pid == pid {
			return true
		}
	}
	return false
}

func reapNow(pid int) {
	for {
		if _, err := unix.Wait4(pid, nil, unix.WNOHANG, nil); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// owner says who is responsible for reaping a child of this process.
type owner uint8

const (
	nobodys owner = iota // it is still running, or os/exec reaps it
	unclear              // it leads a group: a candidate, ssh, or an orphan of a shell with job control
	orphans
)

// ownerOf returns who must reap the child process pid, judging by its process group. A child in this process's own
// group is taken to be a command that this process started. It can't be an orphan of a worker process, because
// workers have their own groups.
func ownerOf(pid int) owner {
	group, session, ended := zombie(pid)
	own, _ := unix.Getsid(0) // never fails for the caller
	switch {
	case !ended || group == unix.Getpgrp():
		return nobodys
	case group == pid && session == own:
		return unclear
	}
	return orphans
}

// zombie returns the process group and session of an exited process, from proc_pid_stat(5).
func zombie(pid int) (group, session int, ended bool) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, false
	}
	text := string(data)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // the command name may contain any character
	if len(fields) < 4 || fields[0] != "Z" {
		return 0, 0, false
	}
	group, e1 := strconv.Atoi(fields[2])
	session, e2 := strconv.Atoi(fields[3])
	return group, session, e1 == nil && e2 == nil
}

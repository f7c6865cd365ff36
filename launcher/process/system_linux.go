package process

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// GroupOfItsOwn returns attributes that make a process a group leader, and kill it when the thread that started it
// exits.
func GroupOfItsOwn() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// outliveParent removes the parent-death signal that GroupOfItsOwn sets.
func outliveParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = 0 }

// reopen opens the read end of a pipe again. Unlike a duplicate, the result can block while the original does not.
func reopen(pipe *os.File) (*os.File, error) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return nil, err
	}
	var path string
	if err := raw.Control(func(fd uintptr) { path = fmt.Sprint("/proc/self/fd/", fd) }); err != nil {
		return nil, err
	}
	return os.Open(path)
}

// linkTo creates a link to an open file, which stays valid if the file is renamed or replaced. A program run
// through the link still sees its original path, and so finds the files next to it.
func linkTo(f *os.File, link string) error {
	return os.Symlink(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()), link)
}

// StartedIgnoring reports whether this process ignores s, as it may have inherited from its parent. Package
// os/signal can't report that for all signals.
func StartedIgnoring(s syscall.Signal) bool {
	data, _ := os.ReadFile("/proc/self/status")
	_, after, _ := strings.Cut(string(data), "\nSigIgn:")
	mask, _, _ := strings.Cut(strings.TrimSpace(after), "\n")
	ignored, err := strconv.ParseUint(mask, 16, 64)
	return err == nil && ignored>>(s-1)&1 != 0
}

// Paused reports whether a process is stopped, as by Ctrl-Z.
func Paused(pid int) bool {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	name := strings.LastIndex(string(data), ") ") // the command name may itself contain parentheses
	return name >= 0 && strings.HasPrefix(string(data[name:]), ") T ")
}

// residentPages returns the size of a process's resident memory, or 0 if it is unknown.
func residentPages(pid int) int {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	var size, resident int
	_, _ = fmt.Sscan(string(data), &size, &resident) // the process may have exited
	return resident
}

// raiseOOMScore makes the OOM killer choose a rank rather than gorun, which can replace the rank. The kernel may
// pick a second victim while the first is still exiting.
func raiseOOMScore(pid, by int) {
	data, _ := os.ReadFile("/proc/self/oom_score_adj")
	own, _ := strconv.Atoi(strings.TrimSpace(string(data)))
	// This is best effort: it may not be permitted, or the rank may have exited.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte(strconv.Itoa(min(own+by, 1000))), 0)
}

// reap waits for the process to exit, and kills the rest of its group while the leader is still a zombie. Until the
// leader is reaped, the group ID can't be reused.
func (p *process) reap() {
	for errors.Is(unix.Waitid(unix.P_PID, p.cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
		continue
	}
	p.signal(syscall.SIGKILL)
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.cmd.Wait() // its status is in ProcessState
	p.gone = true
}

// awaitGroup reaps the adopted members of the process group, which have already been killed.
func (p *process) awaitGroup() {
	for {
		_, err := unix.Wait4(-p.cmd.Process.Pid, nil, 0, nil)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return // there are none
		}
	}
}

// sweep kills and reaps all children of this process, which are the orphans that left the workers' process groups.
// It loops, because this process adopts the children of each process that it kills.
func sweep() {
	for range 100 {
		pids := children(os.Getpid())
		if len(pids) == 0 {
			return
		}
		for _, pid := range pids {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have exited
			for {
				if _, err := unix.Wait4(pid, nil, 0, nil); !errors.Is(err, unix.EINTR) {
					break
				}
			}
		}
	}
}

// children returns the PIDs of a process's children.
func children(pid int) []int {
	tasks, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil
	}
	var pids []int
	for _, t := range tasks {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, t.Name()))
		if err != nil {
			continue
		}
		for _, f := range strings.Fields(string(data)) {
			if n, err := strconv.Atoi(f); err == nil {
				pids = append(pids, n)
			}
		}
	}
	return pids
}

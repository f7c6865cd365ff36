package cluster

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// reap waits for the child to exit, then kills the rest of its process group before reaping the child. While the
// child is a zombie, the group ID cannot be reused.
func (c *child) reap() {
	for errors.Is(unix.Waitid(unix.P_PID, c.cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
		continue
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = syscall.Kill(-c.cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
	_ = c.cmd.Wait()                                      // its status is in ProcessState
	c.gone = true
}

//go:build unix && !linux

package cluster

import "syscall"

// reap waits for the child to exit, then kills the rest of its process group. The group ID could be reused in
// between, but there is no portable way to prevent that.
func (c *child) reap() {
	_ = c.cmd.Wait() // its status is in ProcessState
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = syscall.Kill(-c.cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
	c.gone = true
}

//go:build unix && !linux

package process

import (
	"errors"
	"os"
	"syscall"
)

// GroupOfItsOwn returns attributes that make a process a group leader. This system has no parent-death signal, so
// ranks outlive a killed launcher until they notice that the control plane is gone.
func GroupOfItsOwn() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func outliveParent(*syscall.SysProcAttr) {}

func reopen(*os.File) (*os.File, error) { return nil, errors.ErrUnsupported }

// linkTo creates a hard link to an open file. That only works within one file system.
func linkTo(f *os.File, link string) error { return os.Link(f.Name(), link) }

// reap waits for the process to exit and kills the rest of its group. The group ID could be reused between the two
// steps, but there is no portable way to prevent that.
func (p *process) reap() {
	_ = p.cmd.Wait() // its status is in ProcessState
	p.signal(syscall.SIGKILL)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone = true
}

// StartedIgnoring reports whether this process ignores a signal. It always returns false on this system.
func StartedIgnoring(syscall.Signal) bool { return false }

// Paused reports whether a process is stopped, as by Ctrl-Z. It always returns false on this system.
func Paused(int) bool { return false }

// raiseOOMScore makes a rank the OOM killer's preferred victim on Linux. It does nothing on this system.
func raiseOOMScore(_, _ int) {}

// residentPages returns the size of a process's resident memory on Linux, and 0 on this system.
func residentPages(int) int { return 0 }

// adoptOrphans does nothing on this system, so processes that leave their group are not found.
func adoptOrphans() error { return nil }

func (*Agent) reapOrphans(over <-chan struct{}) { <-over }

func (p *process) awaitGroup() {}

func sweep() {}

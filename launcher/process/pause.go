package process

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// Pause stops all of the agent's worker processes with SIGSTOP, including any that are started before Resume.
func (a *Agent) Pause() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.guard != nil {
		return
	}
	a.guard = &guard{}
	var groups []string
	for _, p := range a.procs {
		p.signal(syscall.SIGSTOP)
		if p.guard == nil {
			groups = append(groups, fmt.Sprint(p.cmd.Process.Pid))
		}
	}
	if len(groups) > 0 {
		a.guard.start(shell(guardScript, groups...)) // without a shell, only the cleanup of such orphans is lost
	}
}

// Resume continues the worker processes that Pause stopped.
func (a *Agent) Resume() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.guard == nil {
		return
	}
	a.guard.end()
	a.guard = nil
	for _, p := range a.procs {
		p.signal(syscall.SIGCONT)
	}
}

// A guard is a shell that cleans up if this process dies.
type guard struct {
	cmd *exec.Cmd
	in  *os.File // the shell's standard input, which closes when this process dies
}

// guardScript kills the paused process groups. The kernel would only kill the group leaders, and the other processes
// would stay stopped forever.
const guardScript = `trap '' HUP INT TERM TSTP
read -r word || for group; do kill -s KILL -- "-$group"; done 2>/dev/null`

func shell(script string, args ...string) *exec.Cmd {
	return exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
}

// start starts the guard's shell, and reports whether it is running.
func (g *guard) start(cmd *exec.Cmd) bool {
	r, w, err := os.Pipe()
	if err != nil {
		return false
	}
	defer func() { _ = r.Close() }() // the shell has its own copy
	cmd.Stdin, cmd.SysProcAttr = r, &syscall.SysProcAttr{Setpgid: true}
	if cmd.Start() != nil {
		_ = w.Close() // nobody reads it
		return false
	}
	g.cmd, g.in = cmd, w
	return true
}

// end dismisses the guard. It does nothing on a nil guard.
func (g *guard) end() {
	if g == nil || g.cmd == nil {
		return
	}
	_ = g.cmd.Process.Kill() // it may have been killed already
	_ = g.cmd.Wait()         // its exit status doesn't matter
	_ = g.in.Close()
}

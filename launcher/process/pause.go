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
		groups = append(groups, fmt.Sprint(p.cmd.Process.Pid))
	}
	a.guard.begin(groups)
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

// A guard is a shell that kills the paused process groups if this process dies. The kernel would only kill the
// group leaders, and the other processes would stay stopped forever.
type guard struct {
	cmd *exec.Cmd
	in  *os.File // the shell's standard input, which closes when this process dies
}

const guardScript = `trap '' HUP INT TERM TSTP
read -r word || for group; do kill -s KILL -- "-$group"; done 2>/dev/null`

func (g *guard) begin(groups []string) {
	r, w, err := os.Pipe()
	if err != nil {
		return
	}
	defer func() { _ = r.Close() }() // the shell has its own copy
	cmd := exec.Command("/bin/sh", append([]string{"-c", guardScript, "sh"}, groups...)...)
	cmd.Stdin, cmd.SysProcAttr = r, &syscall.SysProcAttr{Setpgid: true}
	if len(groups) == 0 || cmd.Start() != nil { // without a shell, only the cleanup of such orphans is lost
		_ = w.Close() // nobody reads it
		return
	}
	g.cmd, g.in = cmd, w
}

func (g *guard) end() {
	if g.cmd == nil {
		return
	}
	_, _ = g.in.WriteString("go on\n") // fails only if the shell was killed
	_ = g.in.Close()
	_ = g.cmd.Wait() // its exit status doesn't matter
}

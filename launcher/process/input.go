package process

import (
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// connectInput sets cmd's standard input to the given file, and reports whether that file is a terminal. gorun
// reads nothing itself, so input that the rank doesn't read stays for the shell.
//
// A rank has its own process group, which the kernel would stop for reading its controlling terminal. So the rank
// detaches from that terminal and reads it like any other device. A background job gets empty input, because it
// would otherwise steal the shell's input.
func connectInput(cmd *exec.Cmd, in *os.File) (terminal bool) {
	if in == nil {
		return false
	}
	fd := int(in.Fd())
	if terminal = term.IsTerminal(fd); terminal {
		foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP) // fails unless it is the controlling terminal
		own, _ := syscall.Getpgid(0)                            // never fails for the caller
		if err == nil && foreground != own {
			return false
		}
		cmd.SysProcAttr.Noctty = err == nil
	}
	cmd.Stdin = in
	return terminal
}

// prompt matches the end of a line that asks for input, such as "(Pdb) " or "Continue? [y/N] ".
var prompt = regexp.MustCompile(`[)>:?\]] $`)

// promptAfter is how long a prompt must stay unfinished before it is shown.
const promptAfter = 100 * time.Millisecond

// planPrompt schedules the display of an unfinished line that looks like a prompt. It is called with mu held.
func (s *Stream) planPrompt() {
	if s.promptTimer != nil {
		s.promptTimer.Stop()
	}
	if s.prompting() {
		s.promptTimer = time.AfterFunc(promptAfter, s.showPrompt)
	}
}

func (s *Stream) prompting() bool { return s.prompts && !s.sketch.drawn && prompt.Match(s.partial) }

func (s *Stream) showPrompt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.prompting() {
		s.endLine()
	}
}

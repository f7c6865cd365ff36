package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	shell = "/bin/sh"
	// stderrBytes is how much of a command's standard error is kept.
	stderrBytes = 300
	// textBytes limits GORUN_TEXT, because operating systems limit the size of an environment variable.
	textBytes = 16 << 10
	// pipeTimeout limits the wait for background processes that a command leaves running.
	pipeTimeout = time.Second
)

// A command is a --notify target that is a shell command line. Nothing is ever interpolated into it: messages are
// passed through standard input and environment variables.
type command struct {
	line    string
	environ []string
}

// program matches the first word of a command line, if the shell treats that word literally.
var program = regexp.MustCompile(`^\s*([\w./+-]+)(\s|$)`)

func (c command) check(here bool) error {
	if strings.TrimSpace(c.line) == "" {
		return errors.New("is empty: want a URL such as https://HOST/PATH, or a command")
	}
	if output, err := exec.Command(shell, "-n", "-c", "--", c.line).CombinedOutput(); err != nil {
		return fmt.Errorf("the shell cannot parse the command: %s", words.Line(string(output)))
	}
	first := program.FindStringSubmatch(c.line)
	if first != nil && here && exec.Command(shell, "-c", `command -v -- "$1"`, shell, first[1]).Run() != nil {
		return fmt.Errorf("%s: no such command; a URL must begin with https://", first[1])
	}
	return nil
}

// send runs the command. It is never retried, because a failing command may already have had its effect.
func (c command) send(ctx context.Context, m payload) error {
	body, err := json.Marshal(m)
	if err != nil {
		return permanentError{err}
	}
	var output head
	cmd := exec.CommandContext(ctx, shell, "-c", "--", c.line)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(append(body, '\n')), &output, pipeTimeout
	event, text := m.headline()
	text = strings.ToValidUTF8(text[:min(len(text), textBytes)], "")
	cmd.Env = slices.Concat(c.environ, []string{"GORUN_EVENT=" + event, "GORUN_TEXT=" + text})
	// Own process group: Ctrl-C doesn't reach the command, and its children are killed with it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return permanentError{errors.New(strings.TrimSuffix(fmt.Sprintf("the command failed: %v: %s", err, words.Line(string(output))), ": "))}
	}
	return nil
}

// head is a writer that keeps only the first stderrBytes bytes.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), stderrBytes-len(*h))]...)
	return len(p), nil
}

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
	// saidBytes is how much is kept of what a command writes to standard error.
	saidBytes = 300
	// textBytes bounds GORUN_TEXT, as systems bound a variable.
	textBytes = 16 << 10
	// pipesWithin bounds the wait for what a command has left running in the background.
	pipesWithin = time.Second
)

// command is the user's line for the shell. Nothing is ever put into it: messages go by standard input and variables.
type command struct {
	line    string
	environ []string
}

// program finds the first word of a line, where the shell takes that as it stands.
var program = regexp.MustCompile(`^\s*([\w./+-]+)(\s|$)`)

func (c command) check(here bool) error {
	if strings.TrimSpace(c.line) == "" {
		return errors.New("is empty: want an address such as https://HOST/PATH, or a command")
	}
	if said, err := exec.Command(shell, "-n", "-c", "--", c.line).CombinedOutput(); err != nil {
		return fmt.Errorf("the shell can't read the command: %s", words.Line(string(said)))
	}
	first := program.FindStringSubmatch(c.line)
	if first != nil && here && exec.Command(shell, "-c", `command -v -- "$1"`, shell, first[1]).Run() != nil {
		return fmt.Errorf("%s: no such command; an address begins with https://", first[1])
	}
	return nil
}

// send runs the command once for a message, because it may have had its effect although it fails.
func (c command) send(ctx context.Context, m letter) error {
	body, err := json.Marshal(m)
	if err != nil {
		return final{err}
	}
	var said head
	cmd := exec.CommandContext(ctx, shell, "-c", "--", c.line)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(append(body, '\n')), &said, pipesWithin
	event, text := m.headline()
	text = strings.ToValidUTF8(text[:min(len(text), textBytes)], "")
	cmd.Env = slices.Concat(c.environ, []string{"GORUN_EVENT=" + event, "GORUN_TEXT=" + text})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the job, and its children end with it
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return final{errors.New(strings.TrimSuffix(fmt.Sprintf("the command has failed: %v: %s", err, words.Line(string(said))), ": "))}
	}
	return nil
}

// head keeps the beginning of what is written.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), saidBytes-len(*h))]...)
	return len(p), nil
}

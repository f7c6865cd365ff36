// Package reach (implementation detail) starts and stops a gorun process on remote hosts. It uses ssh, Slurm's srun or,
// on a platform that starts the nodes itself, the connections that those nodes make to node 0.
package reach

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// Ready is the line that a started agent prints once it is running.
const Ready = "gorun agent ready"

const (
	lastLines = 10
	lineBytes = 1 << 10 // bytes retained per line
)

// timeouts holds the time limits for starting and stopping an agent. Tests use shorter ones.
type timeouts struct {
	stall time.Duration // without progress, from the ssh login until the ready line
	ready time.Duration // from sending the configuration until the ready line
	leave time.Duration // from closing standard input or output until the process exits
}

func (b timeouts) orDefault() timeouts {
	return timeouts{
		stall: cmp.Or(b.stall, transfer.StallTimeout),
		ready: cmp.Or(b.ready, 20*time.Second),
		leave: cmp.Or(b.leave, 3*time.Second),
	}
}

// An Agent is a handle on a remote gorun process. The process exits when its standard input is closed, so it cannot
// outlive this process.
type Agent struct {
	name   string // host name, for error messages
	cmd    *exec.Cmd
	in     io.WriteCloser
	pipe   io.Closer // the pipe underlying out
	out    *bufio.Reader
	stderr *outputTail
	leave  time.Duration
	ended  chan struct{}

	mu      sync.Mutex
	closing bool
	err     error
}

// start starts a command with pipes for its standard input and output. If environ is nil, the command inherits this
// process's environment.
func start(name string, words, environ []string, leave time.Duration) (*Agent, error) {
	a := &Agent{name: name, stderr: newOutputTail(), leave: leave, ended: make(chan struct{})}
	a.cmd = exec.Command(words[0], words[1:]...)
	a.cmd.Stderr, a.cmd.Env = a.stderr, environ
	a.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // let gorun handle Ctrl-C
	a.cmd.WaitDelay = time.Second
	var out io.ReadCloser
	var err error
	if a.in, err = a.cmd.StdinPipe(); err == nil {
		out, err = a.cmd.StdoutPipe()
	}
	if err == nil {
		err = a.cmd.Start()
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("%s: %s is not in PATH here: install it", name, words[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	a.pipe, a.out = out, bufio.NewReader(out)
	return a, nil
}

// within runs f, which communicates with a's child process (ssh, srun or gorun). It stops that process if f fails
// or ctx is done.
//
// If f failed because the process closed its pipes, the returned error quotes the process's standard error.
// Otherwise within returns f's error, because standard error may hold only a login banner.
func (a *Agent) within(ctx context.Context, f func() error) error {
	stop := context.AfterFunc(ctx, a.kill)
	err := f()
	if !stop() {
		err = context.Cause(ctx)
	}
	if err == nil {
		return nil
	}
	hungUp := ctx.Err() == nil && (errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE))
	_ = a.in.Close() // the process may have exited
	if hungUp {
		// Give ssh time to exit. It closes its standard output before it knows the exit status.
		defer time.AfterFunc(a.leave, a.kill).Stop()
	} else {
		a.kill()
	}
	_ = a.cmd.Wait() // the exit status is in ProcessState
	if said := a.stderr.reason(); hungUp && said != "" {
		return &Failure{Host: a.name, Status: a.cmd.ProcessState.ExitCode(), Text: said}
	}
	return fmt.Errorf("%s: %w", a.name, err)
}

// A Failure holds the exit status and last error message of a remote process.
type Failure struct {
	Host   string
	Status int
	Text   string
}

// Error returns the host name and the message.
func (f *Failure) Error() string { return f.Host + ": " + f.Text }

// ExitCode returns the process's exit status.
func (f *Failure) ExitCode() int { return f.Status }

// serve writes config to the process's standard input, and waits until the given number of agents have printed the
// Ready line.
func (a *Agent) serve(config []byte, agents int) error {
	if _, err := a.in.Write(config); err != nil {
		return fmt.Errorf("sending the agent's configuration: %w", err)
	}
	for agents > 0 {
		line, err := a.line()
		if err != nil {
			return err
		}
		if strings.HasSuffix(line, Ready) {
			agents--
		}
	}
	return nil
}

// line returns the next line of standard output, truncated to lineBytes.
func (a *Agent) line() (string, error) {
	slice, err := a.out.ReadSlice('\n')
	line := string(slice[:min(len(slice), lineBytes)]) // the next call overwrites the slice
	for errors.Is(err, bufio.ErrBufferFull) {
		_, err = a.out.ReadSlice('\n')
	}
	if err != nil {
		return "", fmt.Errorf("exited without output: %w", err)
	}
	return strings.TrimRight(line, "\r\n"), nil
}

// watch waits in the background for the process to exit. It is called once, after a successful start.
func (a *Agent) watch() {
	go func() { // Close waits for this goroutine
		defer close(a.ended)
		_, _ = io.Copy(io.Discard, a.out) // agents print nothing after Ready
		err := a.cmd.Wait()
		a.mu.Lock()
		defer a.mu.Unlock()
		switch {
		case a.closing:
		case a.exited() && a.stderr.reason() != "": // the last output of a killed process doesn't explain its exit
			a.err = &Failure{Host: a.name, Status: a.cmd.ProcessState.ExitCode(), Text: a.stderr.reason()}
		case err != nil:
			a.err = fmt.Errorf("%s: its agent has exited: %w", a.name, err)
		default:
			a.err = fmt.Errorf("%s: its agent has exited", a.name)
		}
	}()
}

// exited reports whether the process exited by itself, rather than from a signal. It returns false if that is
// unknown, which happens if the launcher reaped the process while cleaning up processes that ranks left behind.
func (a *Agent) exited() bool {
	state := a.cmd.ProcessState
	return state != nil && state.Exited()
}

// Ended returns a channel that is closed when the process has exited.
func (a *Agent) Ended() <-chan struct{} { return a.ended }

// Err returns why the process exited, or nil if Close stopped it.
func (a *Agent) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Close stops the process and waits for it. The wait is limited, even if another process holds its standard output
// open. An agent that is unreachable from here exits by itself.
func (a *Agent) Close() error {
	a.mu.Lock()
	a.closing = true
	a.mu.Unlock()
	_ = a.in.Close() // the process may have exited
	timer := time.NewTimer(a.leave)
	defer timer.Stop()
	select {
	case <-a.ended:
	case <-timer.C:
		a.kill()
		_ = a.pipe.Close() // read-only
		<-a.ended
	}
	return nil
}

func (a *Agent) kill() { _ = syscall.Kill(-a.cmd.Process.Pid, syscall.SIGKILL) } // the process may have exited

// outputTail retains the last lines of a process's standard error.
type outputTail struct {
	mu   sync.Mutex
	last []string
	part []byte
}

func newOutputTail() *outputTail { return &outputTail{} }

// Write splits p into lines. A line may span several calls.
func (w *outputTail) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(p)
	for {
		line, rest, whole := bytes.Cut(p, []byte("\n"))
		w.part = append(w.part, line[:min(len(line), lineBytes-min(lineBytes, len(w.part)))]...)
		if !whole {
			return n, nil
		}
		w.keep()
		p = rest
	}
}

func (w *outputTail) keep() {
	line := strings.TrimSpace(strings.ToValidUTF8(string(w.part), "?"))
	w.part = w.part[:0]
	if line == "" {
		return
	}
	if len(w.last) == lastLines {
		w.last = append(w.last[:0], w.last[1:]...)
	}
	w.last = append(w.last, line)
}

// reason returns the last non-empty line, which usually explains a failure.
func (w *outputTail) reason() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.part) > 0 {
		w.keep()
	}
	if len(w.last) == 0 {
		return ""
	}
	return w.last[len(w.last)-1]
}

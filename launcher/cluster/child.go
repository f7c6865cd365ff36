package cluster

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/joblist"
)

// Ready is the line that a job agent prints to standard output once it has parsed its configuration and accepts
// orders.
const Ready = "gorun agent ready"

const (
	drainBound      = time.Second     // time to read output after a child exits; only processes that left its group can still write
	killBound       = 5 * time.Second // time to wait for a killed process; only the kernel can delay its exit
	stderrLines     = 10              // lines of standard error to retain
	stderrLineBytes = 512             // bytes to retain per line
)

// A child is a job agent process. It leads a process group, which is killed as a whole.
type child struct {
	claim *claim
	cmd   *exec.Cmd     // nil if inherited from a previous daemon
	stdin *os.File      // nil if inherited from a previous daemon
	ready chan struct{} // closed when the child prints Ready
	done  chan struct{} // closed when the child has exited and all its output has been read

	job *joblist.Entry // the attached job that it serves, while its launcher is connected; guarded by the daemon's mu

	exit        exitInfo // valid once done is closed
	releaseHold func()   // releases the child's slots in the ledger

	mu     sync.Mutex
	gone   bool // reaped, so the PID may have been reused
	stderr []string
}

// startChild starts a job agent and writes config to its standard input. The job agent inherits the open claim
// file, which records the slots that it holds. The last parameter is the timeout for the job agent to read config.
// Ranks inherit slotCores, the number of cores that each may compute on.
func startChild(command []string, slotCores int, config []byte, held *claim, bound time.Duration) (*child, error) {
	var files []*os.File
	pipe := func() (r, w *os.File, err error) {
		if r, w, err = os.Pipe(); err == nil {
			files = append(files, r, w)
		}
		return r, w, err
	}
	closeAll := func(files ...*os.File) {
		for _, f := range files {
			_ = f.Close() // no written data can be lost
		}
	}
	theirIn, in, err := pipe()
	var out, theirOut, errs, theirErrs *os.File
	if err == nil {
		out, theirOut, err = pipe()
	}
	if err == nil {
		errs, theirErrs, err = pipe()
	}
	if err != nil {
		closeAll(files...)
		return nil, fmt.Errorf("pipe: %w: raise ulimit -n", err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(cmd.Environ(), fmt.Sprintf("%s=%d", control.SlotCoresVariable, slotCores))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirIn, theirOut, theirErrs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if held.file != nil {
		cmd.ExtraFiles = []*os.File{held.file}
	}
	err = cmd.Start()
	closeAll(theirIn, theirOut, theirErrs)
	if err != nil {
		closeAll(in, out, errs)
		return nil, err
	}
	held.handOver(cmd.Process.Pid)
	c := &child{claim: held, cmd: cmd, stdin: in, ready: make(chan struct{}), done: make(chan struct{})}
	var busy sync.WaitGroup
	busy.Go(func() {
		// The configuration may exceed the pipe's capacity. Errors are ignored, because a child that doesn't read
		// it never becomes ready.
		_ = in.SetWriteDeadline(time.Now().Add(bound))
		_, _ = in.Write(slices.Concat(bytes.TrimRight(config, "\n"), []byte("\n"))) // copy, because the caller still reads config
	})
	busy.Go(func() { c.awaitReady(out) })
	busy.Go(func() { c.listen(errs) })
	go func() { // exits when the child does
		c.reap()
		_ = in.Close()
		for _, r := range []*os.File{out, errs} {
			_ = r.SetReadDeadline(time.Now().Add(drainBound)) // pipes support deadlines
		}
		busy.Wait()
		closeAll(out, errs)
		c.exit = exitInfo{How: describeExit(cmd.ProcessState), Stderr: c.stderrTail()}
		close(c.done)
	}()
	return c, nil
}

// awaitReady reads standard output until EOF, and closes c.ready when it sees the Ready line.
func (c *child) awaitReady(r io.Reader) {
	seen := false
	lines(r, len(Ready)+2, func(line []byte) {
		if !seen && string(line) == Ready {
			seen = true
			close(c.ready)
		}
	})
}

// listen reads standard error until EOF and retains the last lines.
func (c *child) listen(r io.Reader) {
	lines(r, stderrLineBytes, func(line []byte) {
		text := strings.ToValidUTF8(string(line), "?")
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.stderr) == stderrLines {
			c.stderr = append(c.stderr[:0], c.stderr[1:]...)
		}
		c.stderr = append(c.stderr, text)
	})
}

// lines calls f with the first bytesKept bytes of each line. The slice is reused between calls.
func lines(r io.Reader, bytesKept int, f func([]byte)) {
	b := bufio.NewReaderSize(r, max(bytesKept, 16))
	for {
		line, err := b.ReadSlice('\n')
		if len(line) > 0 {
			f(bytes.TrimRight(line[:min(len(line), bytesKept)], "\r\n"))
		}
		for errors.Is(err, bufio.ErrBufferFull) { // skip the rest of a long line
			_, err = b.ReadSlice('\n')
		}
		if err != nil {
			return
		}
	}
}

func (c *child) stderrTail() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string(nil), c.stderr...)
}

// kill kills the child's process group.
func (c *child) kill() { c.signal(syscall.SIGKILL) }

// signal sends a signal to the child's process group.
func (c *child) signal(s syscall.Signal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if pid := c.claim.PID; !c.gone && (c.cmd != nil || pid > 1 && c.claim.held()) {
		_ = syscall.Kill(-pid, s) // it may have exited already
	}
}

// end asks the job agent to exit by closing its standard input and, if it belongs to a detached job, sending
// SIGTERM. It kills the agent after grace, or as soon as the channel now is closed. An agent whose ranks are saving
// a checkpoint gets longer. It reports whether the agent has exited.
func (c *child) end(grace time.Duration, now <-chan struct{}) bool {
	_ = c.stdin.Close()
	if c.claim.Lasting { // a lasting child ignores EOF on its input
		c.signal(syscall.SIGTERM)
	}
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-c.done:
		return true
	case <-timer.C:
	case <-now:
	}
	if slices.Contains(c.stderrTail(), control.AgentSaves) {
		timer.Reset(control.SavePatience)
		select {
		case <-c.done:
			return true
		case <-timer.C:
		case <-now:
		}
	}
	c.kill()
	timer.Reset(killBound)
	select {
	case <-c.done:
		return true
	case <-timer.C:
		return false
	}
}

// describeExit describes how a process exited. It returns "" for status 0.
func describeExit(s *os.ProcessState) string {
	if ws, ok := s.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return fmt.Sprintf("signal %d (%s)", int(ws.Signal()), ws.Signal())
	}
	if s.ExitCode() == 0 {
		return ""
	}
	return fmt.Sprintf("status %d", s.ExitCode())
}

package chat

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"os/exec"
	"runtime/metrics"
	"syscall"
	"time"
)

// Resource limits for a template. maxTime is CPU time, so that a valid template does not fail on a busy machine.
const (
	maxTime   = 2 * time.Second
	maxMemory = 256 << 20 // in bytes, plus memoryFactor times the size of the messages
	maxWait   = time.Minute

	memoryFactor = 16
	lookEvery    = 2 * time.Millisecond
)

// confine renders the chat template in a resource-limited subprocess, which it starts with command, and returns the
// prompt.
func (t task) confine(ctx context.Context, command []string) (string, error) {
	var in bytes.Buffer
	if err := gob.NewEncoder(&in).Encode(t); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, fmt.Errorf("the model's chat template did not finish within %v", maxWait))
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin = &in
	cmd.Env = []string{"GOMAXPROCS=2"}                    // one to render, one to watch
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // must survive Ctrl-C, after which the server finishes its requests
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	var o outcome
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(out)).Decode(&o)
	}
	if err != nil {
		o = outcome{Failure: "subprocess: " + err.Error()}
	}
	return o.result()
}

// Confined implements the subprocess of [Template.Command]. Pass it standard input and standard output. It gives up
// on a template that uses more than 2 s of CPU time, or more than 256 MiB in addition to the messages. The process
// must exit when Confined returns, because there is no other way to stop a running template.
func Confined(in io.Reader, out io.Writer) error {
	var t task
	if err := gob.NewDecoder(in).Decode(&t); err != nil {
		return fmt.Errorf("want a template and messages: %w", err)
	}
	return gob.NewEncoder(out).Encode(t.watch())
}

// watch renders the chat template, and gives up if the process exceeds the CPU time or memory limit.
func (t task) watch() outcome {
	began, memory := used()
	allowed := maxMemory + memoryFactor*uint64(t.size())
	done := make(chan outcome, 1)
	go func() { done <- t.render() }()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		select {
		case o := <-done:
			return o
		case <-look.C:
		}
		switch now, bytes := used(); {
		case bytes > memory+allowed:
			return outcome{Failure: fmt.Sprintf("it used more than %d MiB of memory", allowed>>20)}
		case now > began+maxTime:
			return outcome{Failure: fmt.Sprintf("it used more than %v of CPU time", maxTime)}
		}
	}
}

// used returns the process's user CPU time and memory so far. System time, such as for page faults, is excluded
// because the memory limit covers it.
func used() (processor time.Duration, bytes uint64) {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	return time.Duration(usage.Utime.Nano()), sample[0].Value.Uint64()
}

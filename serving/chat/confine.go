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

// What a template may take. The time is the processor's, because a busy machine must not fail a
// sound template.
const (
	mostTime   = 2 * time.Second
	mostMemory = 256 << 20 // bytes, and memoryFactor times the messages
	mostWait   = time.Minute

	memoryFactor = 16
	lookEvery    = 2 * time.Millisecond
)

// confine has another process render the task.
func (t task) confine(ctx context.Context, command []string) (string, error) {
	var in bytes.Buffer
	if err := gob.NewEncoder(&in).Encode(t); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, mostWait, fmt.Errorf("the model's chat template is not done after %v", mostWait))
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin = &in
	cmd.Env = []string{"GOMAXPROCS=2"}                    // one to render, one to watch
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // after Ctrl-C a server still answers what is under way
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	var o outcome
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(out)).Decode(&o)
	}
	if err != nil {
		o = outcome{Failure: "its process: " + err.Error()}
	}
	return o.result()
}

// Confined is the work of a [Template.Command], on its standard input and output. It gives up on a
// template that takes more than 2 s of processor time, or more than 256 MiB beside the messages.
// The process must then exit, because nothing else stops a template.
func Confined(in io.Reader, out io.Writer) error {
	var t task
	if err := gob.NewDecoder(in).Decode(&t); err != nil {
		return fmt.Errorf("want a template and messages: %w", err)
	}
	return gob.NewEncoder(out).Encode(t.watch())
}

// watch renders the task, and looks at what that takes.
func (t task) watch() outcome {
	began, memory := used()
	allowed := mostMemory + memoryFactor*uint64(t.size())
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
			return outcome{Failure: fmt.Sprintf("it takes more than %d MiB of memory", allowed>>20)}
		case now > began+mostTime:
			return outcome{Failure: fmt.Sprintf("it computes for more than %v", mostTime)}
		}
	}
}

// used is what this process has taken so far. The time is that of its own code: touching new
// memory is bounded as memory.
func used() (processor time.Duration, bytes uint64) {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	return time.Duration(usage.Utime.Nano()), sample[0].Value.Uint64()
}

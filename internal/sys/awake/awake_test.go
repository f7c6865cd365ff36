package awake

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/freeze"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := errors.New("late")
		for _, d := range []time.Duration{0, time.Millisecond, time.Second, 2500 * time.Millisecond, time.Minute} {
			began := time.Now()
			ctx, cancel := WithTimeoutCause(t.Context(), d, late)
			<-ctx.Done()
			if took := time.Since(began); took != d || context.Cause(ctx) != late {
				t.Errorf("ended after %v with %v, want %v", took, context.Cause(ctx), d)
			}
			cancel()
		}
		ctx, cancel := WithTimeoutCause(t.Context(), time.Minute, late)
		<-time.After(1500 * time.Millisecond)
		cancel()
		<-time.After(time.Hour)
		if context.Cause(ctx) == late {
			t.Error("a bound holds after its end")
		}
	})
}

// A child that is stopped for longer than its bound has yet to wait when it continues.
func TestAPauseCountsForNothing(t *testing.T) {
	testsize.Long(t)
	if os.Getenv("AWAKE_CHILD") != "" {
		over := make(chan struct{})
		AfterFunc(5*time.Second, func() { close(over) })
		_, _ = os.Stdout.WriteString("x")
		read := make(chan struct{})
		go func() { _, _ = os.Stdin.Read(make([]byte, 1)); close(read) }()
		select {
		case <-over:
			os.Exit(3)
		case <-read:
			os.Exit(0)
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run", "^TestAPauseCountsForNothing$")
	cmd.Env = append(os.Environ(), "AWAKE_CHILD=1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := freeze.Process(cmd.Process.Pid); err != nil {
		t.Fatal(err)
	}
	<-time.After(6 * time.Second)
	_ = cmd.Process.Signal(syscall.SIGCONT)
	if _, err := in.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the bound passed while its process was stopped: %v", err)
	}
}

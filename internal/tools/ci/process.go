package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// grace is how long a canceled command has to clean up between SIGTERM and SIGKILL.
const grace = 10 * time.Second

// runShell runs a shell command until it exits or ctx ends, and copies its output to out. It then kills whatever the
// command has left running. runShell reaps all children of this process, so nothing else may start one meanwhile.
func runShell(ctx context.Context, out io.Writer, command string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd := exec.Command("sh", "-c", command)
	cmd.Stdout, cmd.Stderr = w, w
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	w.Close()
	if err != nil {
		return err
	}
	defer cmd.Process.Release()
	pid := cmd.Process.Pid

	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(out, r) // if the output is closed, SIGPIPE ends the run
	}()
	exited := make(chan syscall.WaitStatus, 1)
	reaped := make(chan struct{})
	go func() {
		defer close(reaped)
		reapChildren(pid, exited)
	}()

	select {
	case status := <-exited:
		err = exitError(status)
	case <-ctx.Done():
		err = context.Cause(ctx)
		_ = syscall.Kill(-pid, syscall.SIGTERM) // it may have just exited
		select {
		case <-exited:
		case <-time.After(grace):
		}
	}
	killChildren(pid, reaped)
	<-copied
	return err
}

// reapChildren waits for children until none is left, and sends the status of the child pid to exited.
func reapChildren(pid int, exited chan<- syscall.WaitStatus) {
	for {
		var status syscall.WaitStatus
		child, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.ECHILD):
			return
		case child == pid:
			exited <- status
			pid = 0 // an orphan may get the same ID
		}
	}
}

// killChildren kills a process group and all children until reaped is closed. The children of a killed child become
// children of this process, and are killed in the next round.
func killChildren(group int, reaped <-chan struct{}) {
	_ = syscall.Kill(-group, syscall.SIGKILL) // usually empty
	for {
		for _, child := range listChildren() {
			_ = syscall.Kill(child, syscall.SIGKILL) // it may have just exited
		}
		select {
		case <-reaped:
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func exitError(status syscall.WaitStatus) error {
	switch {
	case status.Signaled():
		return fmt.Errorf("signal: %v", status.Signal())
	case status.ExitStatus() != 0:
		return fmt.Errorf("exit status %d", status.ExitStatus())
	}
	return nil
}

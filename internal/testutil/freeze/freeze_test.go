package freeze

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"
)

func TestProcessReturnsOnceStopped(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid := cmd.Process.Pid
	for range 20 {
		if err := Process(pid); err != nil {
			t.Fatal(err)
		}
		if now, err := states(pid); now != "T" || err != nil {
			t.Errorf("state %q, %v, want T", now, err)
		}
		if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // it was killed
	if err := Process(pid); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("stopping a process that has exited: %v, want %v", err, syscall.ESRCH)
	}
}

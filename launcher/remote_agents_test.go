package launcher

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// Ctrl-C interrupts the wait for an unresponsive host.
func TestASignalEndsTheWaitForHosts(t *testing.T) {
	signals := make(chan os.Signal, 1)
	boot := func(ctx context.Context, _ []string, _ []int, _ []byte) (Booted, error) {
		signals <- syscall.SIGINT
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	path := filepath.Join(t.TempDir(), "stderr")
	stderr, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stderr.Close() }() // the test reads it by name
	status := Run(Options{
		Program: "true", NP: 1, StartTimeout: DefaultStartTimeout, Grace: DefaultGrace, Bind: DefaultBind,
		Hosts: []hosts.Host{{Name: "far", Slots: 1}}, Reach: Reach{Each: boot, Addr: func(string) (string, error) { return "127.0.0.1", nil }},
		Checkpoint: control.Checkpointing{Keep: 1}, Runtime: t.TempDir(), Stdout: stderr, Stderr: stderr,
	}, signals)
	said, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if status != 128+int(syscall.SIGINT) || !strings.Contains(string(said), "stopped by SIGINT") {
		t.Errorf("status %d, want %d: %s", status, 128+int(syscall.SIGINT), said)
	}
}

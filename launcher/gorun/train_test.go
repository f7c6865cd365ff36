package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// The training-only binary of make train runs local ranks. For other commands, it points to the full binary.
func TestABinaryThatOnlyTrains(t *testing.T) {
	testsize.Long(t)
	home := t.TempDir()
	binary := filepath.Join(home, "gorun-train")
	build := exec.Command("go", "build", "-buildvcs=false", "-tags", "train", "-ldflags", "-s -w", "-o", binary, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, c := range []struct {
		args   string
		status int
		says   string
	}{
		{"-np 2 echo trained", 0, "trained"},
		{"-np 2 --min-np 1 echo trained", 0, "trained"},
		{"--detach -np 2 echo trained", control.StatusUsage, "use bin/gorun from make build"},
		{"agent", control.StatusUsage, "use bin/gorun from make build"},
		{"generate", control.StatusUsage, "make build creates bin/gorun, "},
		{"learn trees", control.StatusUsage, "make build creates bin/gorun, "},
		{"serve", control.StatusUsage, "make build creates bin/gorun, "},
	} {
		cmd := exec.Command(binary, strings.Fields(c.args)...)
		cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "XDG_RUNTIME_DIR="+home)
		out, _ := cmd.CombinedOutput() // the exit status is checked below
		if status := cmd.ProcessState.ExitCode(); status != c.status || !strings.Contains(string(out), c.says) {
			t.Errorf("gorun-train %s: status %d, want %d and %q:\n%s", c.args, status, c.status, c.says, out)
		}
	}
}

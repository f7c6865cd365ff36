package clustercmd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Arguments survive the unit file unchanged, including characters that are special to systemd.
func TestUnitQuotesArguments(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	text := unit([]string{self, "agent", "--label", `a=50%$HOME"x\\`, "--slots", "4"}, 20*time.Second, []string{"HOME=/home/ann lee"})
	for _, want := range []string{`"a=50%%$$HOME\"x`, "TimeoutStopSec=35\n", "OOMPolicy=continue\n", `Environment="HOME=/home/ann lee"`, "KillMode=process\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd isn't here to read it")
	}
	path := filepath.Join(t.TempDir(), unitName)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("systemd-analyze", "verify", "--man=no", path).CombinedOutput()
	if err != nil || strings.Contains(string(out), unitName) {
		t.Errorf("systemd reads it so: %v\n%s", err, out)
	}
}

func TestInstallErrorSuggestsRemedy(t *testing.T) {
	err := installError(errors.New("mkdir /nowhere: permission denied"), false).Error()
	if err != "--install: mkdir /nowhere: permission denied: set HOME or XDG_CONFIG_HOME to a writable directory, or run as root to install a system service" {
		t.Error(err)
	}
	if err := installError(errors.New("read-only file system"), true).Error(); strings.Contains(err, "as root") {
		t.Errorf("root is told: %s", err)
	}
}

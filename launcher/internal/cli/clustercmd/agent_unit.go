package clustercmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// unitName is the name of the agent's systemd service.
const unitName = "gorun-agent.service"

// installError wraps an error from installing the agent's systemd service with a suggested remedy. root is whether
// gorun runs as root.
func installError(err error, root bool) error {
	remedy := "set HOME or XDG_CONFIG_HOME to a writable directory, or run as root to install a system service"
	if root {
		remedy = "make the directory writable, or start gorun agent by other means"
	}
	return launcher.Usage(fmt.Sprintf("--install: %v: %s", err, remedy))
}

// unitDir returns the directory for systemd units, and the matching systemctl command. Root gets the system's
// directory, and other users get their own.
func unitDir() (folder, control string, err error) {
	if os.Geteuid() == 0 {
		return "/etc/systemd/system", "systemctl", nil
	}
	config, err := os.UserConfigDir()
	return filepath.Join(config, "systemd", "user"), "systemctl --user", err
}

// unit returns a systemd unit that runs the agent with the given arguments. Stopping the service signals only the
// agent, which drains its ranks from the host before it kills what remains. If the agent crashes, its jobs keep
// running and the next agent takes them over. The service also survives the OOM kill of a rank.
func unit(args []string, grace time.Duration, environ []string) string {
	var b strings.Builder
	b.WriteString("[Unit]\nDescription=gorun agent: offers this host's slots\nWants=network-online.target\nAfter=network-online.target\n\n[Service]\n")
	for _, v := range environ {
		fmt.Fprintf(&b, "Environment=%s\n", unitWord(v))
	}
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = strings.ReplaceAll(unitWord(a), "$", "$$")
	}
	fmt.Fprintf(&b, "ExecStart=%s\nKillMode=process\nOOMPolicy=continue\nTimeoutStopSec=%d\nRestart=on-failure\nRestartSec=1\nLimitNOFILE=65536\n\n",
		strings.Join(words, " "), int((grace + 15*time.Second).Seconds()))
	target := "default.target"
	if os.Geteuid() == 0 {
		target = "multi-user.target"
	}
	fmt.Fprintf(&b, "[Install]\nWantedBy=%s\n", target)
	return b.String()
}

// unitWord quotes s so that systemd parses it as a single word.
func unitWord(s string) string {
	s = strings.NewReplacer("\\", "\\\\", `"`, `\"`, "%", "%%", "\n", `\n`, "\t", `\t`).Replace(s)
	return `"` + s + `"`
}

// install implements gorun agent --install. It writes the agent's systemd unit file and logs, through say, how to
// start the service. args is the agent's command line without --install.
func install(args []string, grace time.Duration, say func(string)) error {
	self, err := cli.Executable()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	if self, err = filepath.Abs(self); err != nil {
		return launcher.Usage(err.Error())
	}
	folder, control, err := unitDir()
	if err != nil {
		return installError(err, os.Geteuid() == 0)
	}
	var environ []string
	for _, name := range []string{"HOME", "PATH", "XDG_CONFIG_HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"} {
		if value, set := os.LookupEnv(name); set {
			environ = append(environ, name+"="+value)
		}
	}
	path := filepath.Join(folder, unitName)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return installError(err, os.Geteuid() == 0)
	}
	if err := os.WriteFile(path, []byte(unit(append([]string{self}, args...), grace, environ)), 0o644); err != nil {
		return installError(err, os.Geteuid() == 0)
	}
	say(fmt.Sprintf("wrote %s; to start it, run: %s daemon-reload && %s enable --now %s", path, control, control, strings.TrimSuffix(unitName, ".service")))
	return nil
}

package reach

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// shells lists login shells, each with the startup file that it reads even for a single command.
var shells = []struct{ name, rc, variable string }{
	{"sh", "", ""},
	{"dash", "", ""},
	{"bash", "start", "BASH_ENV"},
	{"zsh", ".zshenv", "ZDOTDIR"},
	{"fish", "fish/config.fish", "XDG_CONFIG_HOME"},
	{"csh", ".cshrc", "HOME"},
	{"tcsh", ".tcshrc", "HOME"},
	{"ksh", "", ""},
	{"mksh", "", ""},
	{"busybox-sh", "", ""},
}

// TestLoginShells starts an agent through each installed login shell, with and without a startup file that prints.
// One argument contains the characters that are special to shells.
func TestLoginShells(t *testing.T) {
	testsize.Long(t)
	s := newStage(t) // shared, so that gorun is uploaded once
	for _, shell := range shells {
		path, err := exec.LookPath(shell.name)
		if err != nil {
			t.Logf("%s is not installed", shell.name)
			continue
		}
		for _, start := range []string{"", "echo Welcome\n", "printf 'no newline'\n", "echo 'gorun: hello'\n", "sh -c 'echo careful >&2'\n"} {
			if start != "" && shell.rc == "" {
				continue
			}
			t.Run(shell.name+"/"+strings.TrimSpace(start), func(t *testing.T) {
				t.Setenv("LOGIN_SHELL", path)
				if start != "" {
					home := t.TempDir()
					rc := filepath.Join(home, shell.rc)
					if err := os.MkdirAll(filepath.Dir(rc), 0o700); err != nil {
						t.Fatal(err)
					}
					if err := os.WriteFile(rc, []byte(start), 0o600); err != nil {
						t.Fatal(err)
					}
					if shell.variable == "BASH_ENV" {
						home = rc
					}
					t.Setenv(shell.variable, home)
				}
				ssh := s.ssh("near", "serves")
				ssh.Args = append(ssh.Args, "!! !$ it's \"$HOME\" `id` \\ \n ~ {a,b} %s *")
				a, err := ssh.Start(t.Context(), "h1", config)
				if err != nil {
					t.Fatal(err)
				}
				if c := s.answer(); c.config != string(config) || c.last != ssh.Args[len(ssh.Args)-1] {
					t.Errorf("the agent got %q and the argument %q, want %q and %q", c.config, c.last, config, ssh.Args[len(ssh.Args)-1])
				}
				_ = a.Close() // returns no error
			})
		}
	}
}

// If the login shell never runs the command, the error suggests that a startup file is waiting for input.
func TestLoginShellThatDoesNotBegin(t *testing.T) {
	s := newStage(t)
	s.tools("cat", "silent=cat >/dev/null")
	silent, err := exec.LookPath("silent")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("LOGIN_SHELL", silent)
	ssh := s.ssh("near", "serves")
	ssh.Connect, ssh.bounds = time.Millisecond, timeouts{stall: 100 * time.Millisecond}
	_, err = ssh.Start(t.Context(), "h1", config)
	if want := "a startup file on that host waits for input"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error is %v, want %s", err, want)
	}
}

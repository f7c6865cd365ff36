//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain runs the tests in the repository's root. With CI_TEST_STEP set, it is the runner with that one step instead.
func TestMain(m *testing.M) {
	if command := os.Getenv("CI_TEST_STEP"); command != "" {
		os.Exit(runCommand([]suite{{name: "gate", steps: []step{{"only", command, time.Hour, nil}}}}, nil))
	}
	if err := os.Chdir("../../.."); err != nil {
		panic(err)
	}
	if err := adoptOrphans(); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func TestRunContinuesAfterFailures(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "ran")
	var out bytes.Buffer
	results := runSteps(t.Context(), &out, []step{
		{"a/fails", "echo 'the cause'; exit 3", time.Hour, nil},
		{"a/hangs", "sleep 1000", time.Millisecond, nil},
		{"a/lacks", "touch " + quote(marker), time.Hour, []prerequisite{{name: "a GPU", check: "false"}}},
		{"b/passes", "true", time.Hour, []prerequisite{{name: "a shell", check: "true"}}},
	})
	out.Reset()
	if printSummary(&out, results) {
		t.Error("the run passed")
	}
	want := `
== the end of a/fails
the cause

== 1 of 4 steps passed in N s
FAILED N s .ci/run a/fails # exit status 3
FAILED N s .ci/run a/hangs # timed out after 1ms
FAILED N s .ci/run a/lacks # needs a GPU
ok N s .ci/run b/passes
`
	got := regexp.MustCompile(`\d+ s\b`).ReplaceAllString(out.String(), "N s")
	if got = regexp.MustCompile(` +`).ReplaceAllString(got, " "); got != want {
		t.Errorf("summary:%s\nwant:%s", got, want)
	}
	if _, err := os.Stat(marker); err == nil {
		t.Error("a step ran without its prerequisite")
	}
}

func TestCanceledRunFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if printSummary(io.Discard, runSteps(ctx, io.Discard, []step{{"a/passes", "true", time.Hour, nil}})) {
		t.Error("a run passed although its step did not run")
	}
}

func TestStepsHavePrivateDirectories(t *testing.T) {
	command := `for d in "$XDG_CACHE_HOME" "$XDG_STATE_HOME" "$XDG_CONFIG_HOME" "$XDG_RUNTIME_DIR"; do mkdir "$d/gorun" && echo "$d" || exit; done`
	for _, r := range runSteps(t.Context(), io.Discard, []step{{"a/first", command, time.Hour, nil}, {"a/second", command, time.Hour, nil}}) {
		if r.err != nil {
			t.Fatalf("%s: %v: %s", r.step.name, r.err, r.tail)
		}
		for dir := range strings.SplitSeq(r.tail, "\n") {
			if _, err := os.Stat(dir); err == nil {
				t.Errorf("%s: %s still exists", r.step.name, dir)
			}
		}
	}
}

// In each case, a step starts a daemon that ignores SIGTERM and holds a FIFO open. The FIFO ends when the daemon does.
func TestNoProcessOutlivesARun(t *testing.T) {
	for name, end := range map[string]func(shell int) error{
		"the step exits":              nil,
		"the script gets SIGKILL":     func(shell int) error { return syscall.Kill(shell, syscall.SIGKILL) },
		"the script's group, SIGKILL": func(shell int) error { return syscall.Kill(-shell, syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			held, started := filepath.Join(dir, "held"), filepath.Join(dir, "started")
			for _, fifo := range []string{held, started} {
				if err := syscall.Mkfifo(fifo, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			daemon := "trap '' TERM; echo running; echo >" + quote(started) + "; sleep 300; echo survived"
			command := "(setsid sh -c " + quote(daemon) + " >" + quote(held) + " &); read -r _ <" + quote(started)
			if end != nil {
				command += "; sleep 300"
			}
			shell := exec.Command("sh", "-c", `"$0" & wait $!`, os.Args[0])
			shell.Env = append(os.Environ(), "CI_TEST_STEP="+command)
			shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			if err := shell.Start(); err != nil {
				t.Fatal(err)
			}
			defer reapChildren(0, nil)
			fifo, err := os.Open(held)
			if err != nil {
				t.Fatal(err)
			}
			defer fifo.Close()
			output := bufio.NewReader(fifo)
			if _, err := output.ReadString('\n'); err != nil {
				t.Fatalf("the daemon did not start: %v", err)
			}
			if end != nil {
				if err := end(shell.Process.Pid); err != nil {
					t.Fatal(err)
				}
			}
			if rest, err := io.ReadAll(output); err != nil || len(rest) > 0 {
				t.Errorf("the daemon wrote %q, error %v; want it to be killed", rest, err)
			}
		})
	}
}

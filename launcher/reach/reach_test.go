package reach

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

const secret = "open-sesame-4711"

var config = []byte(secret + "\n")

func TestStart(t *testing.T) {
	for _, mode := range []string{"near", "far", "greets"} {
		t.Run(mode, func(t *testing.T) {
			s := newStage(t)
			a, err := s.ssh(mode, "serves").Start(t.Context(), "h1", config)
			if err != nil {
				t.Fatal(err)
			}
			c := s.answer()
			if c.config != string(config) {
				t.Errorf("the agent's letter is %q, want %q", c.config, config)
			}
			tellsNobody(t)
			if err := a.Close(); err != nil {
				t.Error(err)
			}
			c.ended(t)
			<-a.Ended()
			if err := a.Err(); err != nil {
				t.Errorf("after Close: %v, want no error", err)
			}
			if err := a.Close(); err != nil {
				t.Errorf("a second Close: %v", err)
			}
		})
	}
}

// tellsNobody checks that the secret is in no process's command line or environment.
func tellsNobody(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		return
	}
	for _, file := range []string{"cmdline", "environ"} {
		all, err := filepath.Glob("/proc/[0-9]*/" + file)
		if err != nil || len(all) == 0 {
			t.Fatalf("no /proc/*/%s: %v", file, err)
		}
		for _, path := range all {
			text, err := os.ReadFile(path)
			if err == nil && strings.Contains(string(text), secret) {
				t.Errorf("the letter is in %s", path)
			}
		}
	}
}

func TestProgramIsSentOnce(t *testing.T) {
	s := newStage(t)
	// The second ssh drops all input after the script and 1,000 more bytes, so a second upload would fail.
	for _, mode := range []string{"near", "cut"} {
		a, err := s.ssh(mode, "serves").Start(t.Context(), "h1", config)
		if err != nil {
			t.Fatalf("ssh that is %s: %v", mode, err)
		}
		c := s.answer()
		_ = a.Close() // returns no error
		c.ended(t)
	}
	kept := s.kept()
	if len(kept) != 1 {
		t.Fatalf("the cache has %q, want one program", kept)
	}
	info, err := os.Stat(kept[0])
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o700 {
		t.Errorf("%s has mode %v, want 0700", kept[0], info.Mode())
	}
}

func TestTruncatedProgramIsRefused(t *testing.T) {
	for _, sums := range []string{"sha256sum", "no-sha256sum"} {
		t.Run(sums, func(t *testing.T) {
			s := newStage(t)
			s.tools("uname", "touch", "mkdir", "mktemp", "head", "wc", "rm", "mv", "chmod", "find", sums)
			_, err := s.ssh("cut", "serves").Start(t.Context(), "h1", config)
			wants(t, err, 69, "h1: gorun did not arrive whole in ")
			if kept := s.kept(); len(kept) != 0 {
				t.Errorf("the cache has %q, want nothing", kept)
			}
		})
	}
}

func TestOtherPlatformIsRefused(t *testing.T) {
	for _, mode := range []string{"near", "greets"} {
		t.Run(mode, func(t *testing.T) {
			s := newStage(t)
			s.tools("uname=echo Plan9 mips", "mkdir", "mktemp", "head", "wc", "rm", "sha256sum")
			_, err := s.ssh(mode, "serves").Start(t.Context(), "h1", config)
			want := fmt.Sprintf("h1: runs Plan9 mips, but this gorun is built for %s/%s", runtime.GOOS, runtime.GOARCH)
			if err == nil || err.Error() != want {
				t.Errorf("error is %v, want %s", err, want)
			}
		})
	}
}

func TestNoRoom(t *testing.T) {
	s := newStage(t)
	if err := os.WriteFile(filepath.Join(s.caches, "gorun"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := s.ssh("near", "serves").Start(t.Context(), "h1", config)
	wants(t, err, 69, "h1: mkdir: ")
}

func TestAgentDiesAtOnce(t *testing.T) {
	for _, mode := range []string{"near", "far"} {
		t.Run(mode, func(t *testing.T) {
			_, err := newStage(t).ssh(mode, "dies").Start(t.Context(), "h1", config)
			wants(t, err, 71, "h1: no room for a socket")
		})
	}
}

func TestAgentDiesLater(t *testing.T) {
	s := newStage(t)
	a, err := s.ssh("greets", "later").Start(t.Context(), "h1", config)
	if err != nil {
		t.Fatal(err)
	}
	c := s.answer()
	if _, err := c.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	<-a.Ended()
	wants(t, a.Err(), 76, "h1: lost the broker")
	_ = a.Close() // returns no error
	wants(t, a.Err(), 76, "h1: lost the broker")
}

func TestNeverReady(t *testing.T) {
	s := newStage(t)
	ssh := s.ssh("far", "silent")
	ssh.Connect, ssh.bounds = time.Millisecond, timeouts{stall: time.Millisecond}
	_, err := ssh.Start(t.Context(), "h1", config)
	if want := "h1: ssh timed out"; err == nil || !strings.HasPrefix(err.Error(), want) { // possibly before the shell started
		t.Errorf("error is %v, want %s", err, want)
	}
}

func TestStartIsCancelled(t *testing.T) {
	s := newStage(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	failed := make(chan error)
	go func() {
		_, err := s.ssh("far", "silent").Start(ctx, "h1", config)
		failed <- err
	}()
	c := s.answer()
	cause := errors.New("another host failed")
	cancel(cause)
	if err := <-failed; !errors.Is(err, cause) {
		t.Errorf("error is %v, want %v", err, cause)
	}
	c.ended(t)
}

// Close kills an agent that ignores the end of its standard input, if it can.
func TestCloseIsBounded(t *testing.T) {
	s := newStage(t)
	ssh := s.ssh("near", "stubborn")
	ssh.bounds.leave = time.Millisecond
	a, err := ssh.Start(t.Context(), "h1", config)
	if err != nil {
		t.Fatal(err)
	}
	c := s.answer()
	_ = a.Close() // returns no error
	c.ended(t)

	// Close returns even if the agent cannot be killed and keeps standard output open.
	ssh.Command[2] = "far"
	if a, err = ssh.Start(t.Context(), "h1", config); err != nil {
		t.Fatal(err)
	}
	c = s.answer()
	_ = a.Close() // returns no error
	if err := syscall.Kill(c.pid, syscall.SIGKILL); err != nil {
		t.Errorf("the agent ended, though it doesn't listen: %v", err)
	}
	c.ended(t)
}

func TestKilledSSHEndsTheAgent(t *testing.T) {
	s := newStage(t)
	a, err := s.ssh("greets", "serves").Start(t.Context(), "h1", config)
	if err != nil {
		t.Fatal(err)
	}
	c := s.answer()
	if err := syscall.Kill(a.cmd.Process.Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.ended(t)
	<-a.Ended()
	if want := "h1: its agent has exited: signal: killed"; a.Err() == nil || a.Err().Error() != want {
		t.Errorf("error is %v, want %s", a.Err(), want)
	}
	_ = a.Close() // returns no error
}

func TestNoSSH(t *testing.T) {
	s := newStage(t)
	s.tools()
	_, err := SSH{Program: s.self}.Start(t.Context(), "h1", config)
	if want := "h1: ssh is not in PATH here: install it"; err == nil || err.Error() != want {
		t.Errorf("error is %v, want %s", err, want)
	}
}

func TestSrun(t *testing.T) {
	t.Setenv("SLURM_CPUS_PER_TASK", "2") // meant for ranks, not for agents
	s := newStage(t)
	srun := Srun{Environ: os.Environ(), Program: s.self, Args: []string{"as-agent", "serves", s.calls.Addr().String()}}
	for _, version := range []string{"17.02.11", "17.11.2", "20.02.7", "20.11.9", "25.05.1"} {
		srun.Command = []string{s.self, "as-srun", version}
		a, err := srun.Start(t.Context(), []string{"n1", "n2", "n3"}, config)
		if err != nil {
			t.Fatalf("Slurm %s: %v", version, err)
		}
		for range 3 {
			if c := s.answer(); c.config != string(config) {
				t.Errorf("the letter of process %d is %q, want %q", c.pid, c.config, config)
			} else {
				defer c.ended(t)
			}
		}
		tellsNobody(t)
		_ = a.Close() // returns no error
	}

	srun.Args[1] = "silent"
	srun.bounds.ready = time.Millisecond
	_, err := srun.Start(t.Context(), []string{"n1", "n2"}, config)
	if want := "n1,n2: srun timed out"; err == nil || err.Error() != want {
		t.Errorf("error is %v, want %s", err, want)
	}
}

func TestSrunsOptions(t *testing.T) {
	for said, want := range map[string]string{
		"slurm 17.02.11":     "--cpu_bind=none",
		"slurm 20.02.7\n":    "--cpu-bind=none",
		"slurm-wlm 22.05.8":  "--overlap --cpu-bind=none",
		"slurm 25.11.0-0rc1": "--overlap --cpu-bind=none",
		"srun: error: ...":   "--overlap --cpu-bind=none",
		"":                   "--overlap --cpu-bind=none",
	} {
		const before = "--nodelist=n1,n7 --nodes=2 --ntasks=2 --ntasks-per-node=1 --mpi=none --export=ALL --no-kill --kill-on-bad-exit=0 --wait=0 --mem=0 --input=all --quiet "
		if got := strings.Join(parseSlurm(said).options([]string{"n1", "n7"}), " "); got != before+want {
			t.Errorf("%q: srun %s, want %s%s", said, got, before, want)
		}
	}
	srun, ranks := split([]string{"PATH=/bin", "SLURM_CPUS_PER_TASK=8", "SLURM_JOB_ID=7", "SLURM_TRES_PER_TASK=cpu:8,gres/gpu:1"})
	if strings.Join(srun, " ") != "PATH=/bin SLURM_JOB_ID=7" || strings.Join(ranks, " ") != "SLURM_CPUS_PER_TASK=8 SLURM_TRES_PER_TASK=cpu:8,gres/gpu:1" {
		t.Errorf("srun gets %q, ranks get %q", srun, ranks)
	}
}

func TestSrunOnAComponent(t *testing.T) {
	for said, want := range map[string]string{"slurm 19.05.5": "--pack-group=1", "slurm 22.05.8": "--het-group=1", "": "--het-group=1"} {
		if got := strings.Join(parseSlurm(said).component(1), " "); got != want {
			t.Errorf("%q: srun %s, want %s", said, got, want)
		}
	}
	environ := strings.Fields("SLURM_NTASKS_HET_GROUP_1=3 SLURM_MEM_PER_NODE=800 SLURM_MEM_PER_CPU_HET_GROUP_1=100 SLURM_CPUS_PER_TASK=8 SLURM_CPUS_PER_TASK_HET_GROUP_1=2")
	for n, want := range []string{
		"SLURM_NTASKS_HET_GROUP_1=3 SLURM_MEM_PER_NODE=800 SLURM_CPUS_PER_TASK=8",
		"SLURM_NTASKS_HET_GROUP_1=3 SLURM_MEM_PER_CPU=100 SLURM_CPUS_PER_TASK=2",
	} {
		if got := strings.Join(ofComponent(environ, n), " "); got != want {
			t.Errorf("component %d: %s, want %s", n, got, want)
		}
	}
}

// wants checks that err is a Failure with the given status and message prefix.
func wants(t *testing.T, err error, status int, start string) {
	t.Helper()
	var f *Failure
	if !errors.As(err, &f) || f.ExitCode() != status || !strings.HasPrefix(err.Error(), start) {
		t.Errorf("error is %v (%#v), want status %d and %q", err, f, status, start)
	}
}

func TestSSHSurvivesASchedulersSignals(t *testing.T) {
	s := newStage(t)
	ssh := s.ssh("near", "serves")
	signalled := `for s in HUP INT TERM USR1 USR2 XCPU; do kill -s $s $$; done; exec "$@"`
	ssh.Command = append([]string{"/bin/sh", "-c", signalled, "sh"}, ssh.Command...)
	a, err := ssh.Start(t.Context(), "h1", config)
	if err != nil {
		t.Fatal(err)
	}
	c := s.answer()
	_ = a.Close() // returns no error
	c.ended(t)
}

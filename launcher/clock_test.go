package launcher

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/hosts"
)

// TestMain lets the test binary run in a child process as a launcher, or as a job agent with a skewed clock.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == "job-agent" {
		ahead, err := time.ParseDuration(os.Args[2])
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, leaveSignal, syscall.SIGTERM)
		os.Exit(JobAgent{
			Version: "v", Environ: os.Environ(), Runtime: os.Getenv("XDG_RUNTIME_DIR"), In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
			Signals: signals, Now: func() time.Time { return time.Now().Add(ahead) },
		}.Run())
	}
	if len(os.Args) > 2 && os.Args[1] == "launch" {
		os.Exit(launchOverClocks(os.Args[2]))
	}
	os.Exit(m.Run())
}

// clocks holds how far each host's clock is ahead.
var clocks = map[string]string{"early": "1h", "late": "-1h", "right": "4s"}

// launchOverClocks runs a job with a rank on each host.
func launchOverClocks(runtime string) int {
	boot := func(_ context.Context, names []string, _ []int, config []byte) (Booted, error) {
		return startJobAgent(clocks[names[0]], config)
	}
	return Run(Options{
		Program: "true", NP: 3, StartTimeout: DefaultStartTimeout, Grace: DefaultGrace, Bind: DefaultBind,
		Hosts: []hosts.Host{{Name: "early", Slots: 1}, {Name: "late", Slots: 1}, {Name: "right", Slots: 1}},
		Reach: Reach{Each: boot, Addr: func(string) (string, error) { return "127.0.0.1", nil }}, Version: "v",
		Checkpoint: control.Checkpointing{Keep: 1}, Environ: os.Environ(), Runtime: runtime, Stdout: os.Stdout, Stderr: os.Stderr,
	}, nil)
}

// child is a local job agent that stands in for one on another host.
type child struct {
	process *os.Process
	in      io.Closer
	ended   chan struct{}
}

func startJobAgent(ahead string, config []byte) (Booted, error) {
	cmd := exec.Command(os.Args[0], "job-agent", ahead)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &child{process: cmd.Process, in: in, ended: make(chan struct{})}
	_, bad := in.Write(config)
	line, err := bufio.NewReader(out).ReadString('\n')
	go func() { // Close waits for this goroutine
		defer close(c.ended)
		_ = cmd.Wait() // its errors went to standard error
	}()
	if err = errors.Join(bad, err); err != nil || strings.TrimSpace(line) != AgentReady {
		return nil, errors.Join(fmt.Errorf("said %q", line), err, c.Close())
	}
	return c, nil
}

func (c *child) Ended() <-chan struct{} { return c.ended }
func (c *child) Err() error             { return nil }

func (c *child) Close() error {
	err := c.in.Close()
	<-c.ended
	return err
}

func TestALaunchWarnsOfWrongClocks(t *testing.T) {
	out, err := exec.Command(os.Args[0], "launch", t.TempDir()).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for host, off := range map[string]string{"early": "(1h0m0s|59m[0-9]+s)", "late": "-1h0m[0-9]+s"} { // allow for message latency
		want := "(?m)^gorun: warning: the clock of host " + host + " is " + off + " off; this only affects the timestamps that it writes$"
		if n := len(regexp.MustCompile(want).FindAll(out, -1)); n != 1 {
			t.Errorf("%d lines are %s, want one:\n%s", n, want, out)
		}
	}
	if strings.Contains(string(out), "right") {
		t.Errorf("a clock that is almost right is told of:\n%s", out)
	}
}

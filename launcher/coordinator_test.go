package launcher

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/internal/broker/brokertest"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/jobfiles"
	"github.com/gorun-ml/gorun/launcher/job"
)

// lasting is a job agent or coordinator that keeps running after its launcher exits.
type lasting struct {
	*child
	left chan struct{}
}

func (l lasting) Ended() <-chan struct{} { return l.left }

func (l lasting) Leave() error {
	close(l.left)
	return nil
}

// Close stops a process on which Leave was not called.
func (l lasting) Close() error {
	defer close(l.left)
	return l.end()
}

func (l lasting) end() error {
	_ = l.process.Signal(syscall.SIGTERM) // it may have exited
	return l.child.Close()
}

// detachOn starts a detached job with one idle rank on each named host. It returns the coordinators and agents by
// gossip name.
func detachOn(t *testing.T, verdict string, names ...string) map[string]lasting {
	t.Helper()
	for _, folder := range []string{"XDG_RUNTIME_DIR", "XDG_STATE_HOME", "XDG_CACHE_HOME"} {
		t.Setenv(folder, filepath.Join(t.TempDir(), "own")) // gorun creates it with private permissions
	}
	var mu sync.Mutex
	there := map[string]lasting{}
	boot := func(prefix string) Boot {
		return func(_ context.Context, names []string, _ []int, config []byte) (Booted, error) {
			b, err := startJobAgent("0s", config)
			if err != nil {
				return nil, err
			}
			l := lasting{b.(*child), make(chan struct{})}
			t.Cleanup(func() { _ = l.end() }) // the exit status does not matter here
			mu.Lock()
			defer mu.Unlock()
			there[prefix+names[0]] = l
			return l, nil
		}
	}
	var on []hosts.Host
	for _, name := range names {
		on = append(on, hosts.Host{Name: name, Slots: 1})
	}
	status := Run(Options{
		Program: "sleep", Args: []string{"1000"}, NP: len(names), Hosts: on, Detach: true, Verdict: verdict,
		StartTimeout: DefaultStartTimeout, Grace: DefaultGrace, Bind: DefaultBind, Checkpoint: control.Checkpointing{Keep: 1},
		Reach:   Reach{Each: boot(""), Keep: boot(coordinatorPrefix), Addr: func(string) (string, error) { return "127.0.0.1", nil }},
		Version: "v", Environ: os.Environ(), Runtime: os.Getenv("XDG_RUNTIME_DIR"), Stdout: os.Stdout, Stderr: os.Stderr,
	}, nil)
	if status != 0 {
		t.Fatalf("the job has not begun: status %d", status)
	}
	return there
}

// A job continues as long as one coordinator replica remains. When the last replica's host shuts down, the job ends
// with a status that allows resuming.
func TestAJobEndsWellWithItsLastKeeper(t *testing.T) {
	testsize.Long(t)
	for _, names := range [][]string{{"h1"}, {"h1", "h2", "h3"}} {
		t.Run(strings.Join(names, " "), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "verdict")
			there := detachOn(t, path, names...)
			for i, host := range names {
				if _, err := os.Stat(path); err == nil {
					t.Fatalf("the job has ended before the keeper of %s was to leave", host)
				}
				keeper := there[coordinatorPrefix+host]
				if err := keeper.process.Signal(leaveSignal); err != nil {
					t.Fatal(err)
				}
				if i == len(names)-1 { // the host's agent would signal both processes
					if err := there[host].process.Signal(leaveSignal); err != nil {
						t.Fatal(err)
					}
				}
				select {
				case <-keeper.ended:
				case <-time.After(time.Minute):
					t.Fatalf("the keeper of %s doesn't leave", host)
				}
			}
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var v job.Verdict
			if err := json.Unmarshal(data, &v); err != nil {
				t.Fatal(err)
			}
			if v.Status != control.StatusTemporary || v.Cause == nil || !strings.HasSuffix(v.Cause.Detail, "is about to shut down, and no other host has a coordinator replica") {
				t.Errorf("the job has ended with %s", data)
			}
		})
	}
}

// A coordinator keeps its own copy of the program, because a job can outlive the host's program cache.
func TestAKeeperHasTheProgramToItself(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	secret := [control.SecretBytes]byte{1, 2, 3}
	b, hub := brokertest.Start(t, secret)
	agents, err := hub.ServeAgents(func(control.AgentNews) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "train")
	if err := os.WriteFile(program, []byte("a program"), 0o700); err != nil {
		t.Fatal(err)
	}
	l := &launch{Options: Options{Program: program}, bin: build.Binary{Path: program}}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	order, err := json.Marshal(coordinatorSpec{Task: l.task})
	if err != nil {
		t.Fatal(err)
	}
	agents.Order("h1", control.AgentOrder{Keep: order})
	spec, err := JobAgent{Out: io.Discard}.spec(agentConfig{Job: "j1", Host: "h1", Broker: b.Addr()}, secret, coordinatorAddr{}, t.TempDir(), new(storedJob))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(jobfiles.ProgramCache()); err != nil {
		t.Fatal(err)
	}
	if len(spec.offers) != 2 {
		t.Fatalf("it has %q, want the task and the program", spec.offers)
	}
	if got, err := os.ReadFile(spec.offers[1]); err != nil || string(got) != "a program" {
		t.Errorf("once the cache is tidied up, the program is %q: %v", got, err)
	}
}

package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/testutil/freeze"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/launcher/job"
)

var (
	soakFaults = flag.Int("faults", 6, "number of faults per soak test")
	soakSeed   = flag.Uint64("seed", 1, "random seed of the faults")
	soakEach   = flag.Duration("each", 0, "minimum step time (default: 20 ms in a cluster, otherwise none)")
	soakStall  = flag.Duration("stall", time.Second, "--stall of the jobs; raise it on an overloaded machine")
	soakFor    = flag.Duration("for", 0, "inject no more faults after this time; 0: no limit")
	soakTrain  = flag.String("train", "", "path of a prebuilt testdata/train")
)

// soaked is a job that must survive a series of faults.
type soaked struct {
	*testing.T
	dir              string
	env              []string
	gorun, train     string
	metrics, verdict string
	lists            []string // runtime directories that may list the job
	doing            string   // the newest fault

	// Set only for an attached job.
	job  *exec.Cmd
	gone chan struct{}
	said bytes.Buffer // its output; read only after gone is closed

	// The job's most recently reported state.
	visitor *control.Visitor
	name    string
	ranks   []job.RankState
	keepers control.Keepers
}

// TestSoak injects random faults into a job. Ranks are killed, paused or stopped permanently, and the job is
// resized. With three or more ranks, no rank holds the whole optimizer state. Every step must run with all its
// samples, and the resource usage of the launcher and the ranks must not grow.
func TestSoak(t *testing.T) {
	s := newSoaked(t)
	defer s.tell()
	s.start(append(s.flags(), s.train, "--hidden", "1000", "--rate", "1e-4", "--epochs", "10000000", "--shard", "--census", s.dir, "--each", soakEach.String())...)
	s.advance(4, 20)
	before := s.holds()
	random := rand.New(rand.NewPCG(*soakSeed, 0))
	size := 4
	s.suffer(func() string {
		victim := s.ranks[random.IntN(len(s.ranks))]
		switch s.doing = []string{"rank killed", "rank paused", "rank stopped", "resize"}[random.IntN(4)]; s.doing {
		case "rank killed":
			s.finish(victim.PID, syscall.SIGKILL)
		case "rank paused":
			s.signal(victim.PID, syscall.SIGSTOP)
			<-time.After(time.Duration(random.IntN(100)) * time.Millisecond) // the pause is the fault
			s.signal(victim.PID, syscall.SIGCONT)
		case "rank stopped":
			s.finish(victim.PID, syscall.SIGSTOP)
		default:
			size = 9 - size
			resize := exec.Command(s.gorun, "resize", s.name, strconv.Itoa(size))
			resize.Env = s.env
			if out, err := resize.CombinedOutput(); err != nil {
				t.Fatalf("resize to %d: %v: %s", size, err, out)
			}
		}
		s.advance(size, 2)
		return s.doing
	})
	s.advance(size, 20)
	after := s.holds()
	t.Logf("%v after the faults, %v before", after, before)
	if after.grew(before) {
		t.Errorf("%v after the faults, %v before", after, before)
	}
	s.interrupt()
	s.checkSteps()
	for _, r := range s.ranks {
		if err := syscall.Kill(r.PID, 0); err == nil {
			t.Errorf("rank's process %d is left", r.PID)
		}
	}
}

// newSoaked sets up a soak test and builds its training program.
func newSoaked(t *testing.T) *soaked {
	t.Helper()
	testsize.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("/proc, and addresses of this machine beside 127.0.0.1, need Linux")
	}
	gorun, err := exec.LookPath("gorun") // the copy of the test binary that TestMain installed
	if err != nil {
		t.Fatal(err)
	}
	s := &soaked{T: t, dir: t.TempDir(), gorun: gorun, gone: make(chan struct{})}
	s.env = append(os.Environ(), "XDG_RUNTIME_DIR="+s.dir, "XDG_CONFIG_HOME="+s.dir, "XDG_STATE_HOME="+s.dir+"/state",
		"GORACE="+os.Getenv("GORACE")+" atexit_sleep_ms=0")
	s.metrics, s.verdict, s.lists = filepath.Join(s.dir, "m.jsonl"), filepath.Join(s.dir, "v.json"), []string{filepath.Join(s.dir, "gorun")}
	t.Cleanup(s.hangUp)
	if s.train = *soakTrain; s.train != "" {
		return s
	}
	if s.train, err = program("launcher/gorun/testdata/train"); err != nil {
		t.Fatal(err)
	}
	return s
}

// flags returns the gorun flags that all soak jobs use.
func (s *soaked) flags() []string {
	return []string{"-np", "4", "--restarts", "1000000", "--stall", soakStall.String(), "--metrics", s.metrics, "--verdict", s.verdict}
}

// suffer injects faults until it reaches the limit of -faults or -for. fault returns "" if it injected nothing.
func (s *soaked) suffer(fault func() (name string)) {
	n, did, began := 0, map[string]int{}, time.Now()
	defer func() { s.Logf("%d faults, seed %d: %v", n, *soakSeed, did) }()
	for n < *soakFaults && (*soakFor == 0 || time.Since(began) < *soakFor) {
		if name := fault(); name != "" {
			n++
			did[name]++
			s.Logf("%.1f s, generation %d: %s", time.Since(began).Seconds(), s.ranks[0].Generation, name)
		}
	}
}

// start starts an attached job.
func (s *soaked) start(args ...string) {
	s.Helper()
	s.job = exec.Command(s.gorun, args...)
	s.job.Env, s.job.Stdout, s.job.Stderr = s.env, &s.said, &s.said
	s.job.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := s.job.Start(); err != nil {
		s.Fatal(err)
	}
	go func() {
		_ = s.job.Wait() // the status is checked after gone is closed
		close(s.gone)
	}()
	s.Cleanup(func() {
		_ = s.job.Process.Kill() // its ranks exit with it
		<-s.gone
	})
}

// signal sends a signal to a process, which may just have ended.
func (s *soaked) signal(pid int, what syscall.Signal) {
	if pid <= 0 {
		s.Fatalf("%v to process %d", what, pid)
	}
	var err error
	if what == syscall.SIGSTOP {
		err = freeze.Process(pid)
	} else {
		err = syscall.Kill(pid, what)
	}
	if err != nil && !errors.Is(err, syscall.ESRCH) {
		s.Fatalf("%v to %d: %v", what, pid, err)
	}
}

// finish sends a signal and waits until the process exits or gorun kills it.
func (s *soaked) finish(pid int, what syscall.Signal) {
	s.Helper()
	s.signal(pid, what)
	s.until(fmt.Sprintf("the end of process %d", pid), func() bool { return !isRunning(pid) })
}

// interrupt ends an attached job.
func (s *soaked) interrupt() {
	s.Helper()
	s.signal(s.job.Process.Pid, syscall.SIGINT)
	select {
	case <-s.gone:
	case <-time.After(time.Minute):
		s.Fatal("the job has not ended a minute after SIGINT")
	}
	if status := s.job.ProcessState.ExitCode(); status != 130 {
		s.Errorf("status %d, want 130:\n%s", status, s.said.String())
	}
}

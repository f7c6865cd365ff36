package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/freeze"
	"github.com/gorun-ml/gorun/launcher/joblist"
)

// enter registers a job in a daemon's runtime directory, as a launcher does.
func enter(t *testing.T, dir string, e joblist.Entry) {
	t.Helper()
	held, err := joblist.Enter(dir, e)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(held.Leave)
}

func TestJobsOfAllHosts(t *testing.T) {
	folder := t.TempDir()
	runtime := func(n int) string { return filepath.Join(folder, fmt.Sprint(n)) }
	var all []*running
	for n := range 3 {
		o := options(fmt.Sprintf("h%d", n+1), fmt.Sprintf("127.0.0.%d", n+1))
		if n > 0 {
			o.Join = []string{all[0].Addr()}
		}
		o.Runtime = runtime(n)
		all = append(all, start(t, o))
	}
	silent, _ := startProcess(t, options("h4", "127.0.0.4", all[0].Addr()))
	eventually(t, limit, "all four are known", func() bool { return all[0].knows() == 4 })
	began := time.Unix(1000, 0)
	enter(t, runtime(0), joblist.Entry{Job: "aa01", PID: 1, Broker: "127.0.0.1:4711", Seed: "s1", Started: began.Add(time.Second), Command: strings.Repeat("x", 2*commandBytes)})
	enter(t, runtime(1), joblist.Entry{Job: "bb02", PID: 2, Broker: "0.0.0.0:4712,[::]:4713,10.0.0.7:4714", Seed: "s2", Started: began})

	c := find(t, all[0].Addr())
	if err := freeze.Process(silent.Process.Pid); err != nil {
		t.Fatal(err)
	}
	jobs, missing := c.Jobs(t.Context())
	if len(jobs) != 2 || jobs[0].Job != "bb02" || jobs[1].Job != "aa01" {
		t.Fatalf("jobs %v, missing %v", jobs, missing)
	}
	if a := jobs[1]; a.Host != "h1" || a.Addr != "127.0.0.1" || a.Seed != "s1" || a.Broker != "127.0.0.1:4711" || !a.Local() || len(a.Command) != commandBytes {
		t.Errorf("job aa01: %+v", a)
	}
	if b := jobs[0]; b.Host != "h2" || b.Addr != "127.0.0.2" || b.Broker != "127.0.0.2:4712,127.0.0.2:4713,10.0.0.7:4714" || b.Local() {
		t.Errorf("job bb02: %+v", b)
	}
	// An unresponsive host is reported by name and delays the result only by its timeout.
	if len(missing) != 1 || !strings.HasPrefix(missing[0].Error(), "cannot list the jobs of host h4: ") || strings.Contains(missing[0].Error(), "\n") {
		t.Errorf("missing %v, want host h4", missing)
	}
	if strings.Contains(fmt.Sprintf("%v %+v", jobs[0], jobs[0]), "s2") {
		t.Error("the seed is shown")
	}
}

// A host lists as many jobs as fit in one response and reports how many remain. It lists none if its runtime
// directory is accessible to other users.
func TestJobsThatCannotBeTold(t *testing.T) {
	o := options("h1", "127.0.0.1")
	o.Runtime = filepath.Join(t.TempDir(), "run")
	a := start(t, o)
	eventually(t, limit, "it has left its address", func() bool { return Here(o.Runtime) })
	const many = 120
	for n := range many {
		enter(t, o.Runtime, joblist.Entry{Job: fmt.Sprintf("j%03d", n), Seed: fmt.Sprint(n), Command: strings.Repeat("<", commandBytes)})
	}
	jobs, missing := find(t, a.Addr()).Jobs(t.Context())
	want := fmt.Sprintf("host h1 has %d more jobs than fit in its response", many-len(jobs))
	if len(jobs) < 50 || len(jobs) >= many || len(missing) != 1 || missing[0].Error() != want {
		t.Errorf("%d jobs, missing %v, want %q", len(jobs), missing, want)
	}
	if err := os.Chmod(o.Runtime, 0o755); err != nil {
		t.Fatal(err)
	}
	jobs, missing = find(t, a.Addr()).Jobs(t.Context())
	if len(jobs) != 0 || len(missing) != 1 || !strings.Contains(missing[0].Error(), "is accessible to other users: chmod 700 it") {
		t.Errorf("%d jobs, missing %v", len(jobs), missing)
	}
	if Here(filepath.Join(t.TempDir(), "none")) {
		t.Error("a daemon is where no folder is")
	}
}

// Vacated returns only when a job's slots are free, so that the caller can start another job.
func TestSlotsOfAJobAreAwaited(t *testing.T) {
	a := start(t, options("h1", "127.0.0.1"))
	c := find(t, a.Addr())
	agent, err := c.Start(t.Context(), "h1", 3, []byte(`{"job":"aa01"}`))
	if err != nil {
		t.Fatal(err)
	}
	if n := c.taken(t.Context(), "aa01", []string{"h1"}); n != 3 {
		t.Errorf("job aa01 has %d slots, want 3", n)
	}
	c.Vacated(t.Context(), "bb02", []string{"h1", "h9"}) // this job never held slots
	free := make(chan int)
	go func() {
		c.Vacated(t.Context(), "aa01", []string{"h1"})
		free <- a.own().Free
	}()
	if err := agent.Close(); err != nil {
		t.Error(err)
	}
	select {
	case n := <-free:
		if n != 4 {
			t.Errorf("%d slots are free once job aa01 has none, want all 4", n)
		}
	case <-time.After(limit):
		t.Error("job aa01 has ended, and its slots are awaited")
	}
}

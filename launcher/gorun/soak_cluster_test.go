package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// soakedCluster is a job on a cluster of simulated hosts, each with its own directories.
type soakedCluster struct {
	*soaked
	r        *rand.Rand
	hosts    []*soakedHost
	other    string // a different gorun binary
	detached bool
	size     int // the requested number of ranks
}

// TestSoakCluster injects random faults and maintenance into a detached job. Agents restart, sometimes with a
// different gorun binary. Hosts are drained, join and leave. The job is resized. Coordinator replicas, ranks and
// whole hosts are killed. Each step must run once, with the losses of an undisturbed job, and no process, directory
// or slot may be left. With an odd seed the job is elastic.
func TestSoakCluster(t *testing.T) {
	if *soakFaults < 10 {
		t.Skip("coordinator replicas lose their leader when CPU is scarce: run make soak")
	}
	soakCluster(t, true)
}

// TestSoakHosts does the same to an attached job.
func TestSoakHosts(t *testing.T) { soakCluster(t, false) }

func soakCluster(t *testing.T, detached bool) {
	c := &soakedCluster{soaked: newSoaked(t), r: rand.New(rand.NewPCG(*soakSeed, 2)), detached: detached, size: 4}
	defer c.tell()
	c.build()
	for range 4 {
		c.join()
	}
	args := append(c.flags(), "--join", c.hosts[0].addr())
	if *soakSeed%2 == 1 {
		args = append(args, "--min-np", "1", "--max-np", "4", "--elastic-timeout", "10m")
	}
	train := []string{c.train, "--hidden", "64", "--rate", "1e-6", "--epochs"}
	args = slices.Concat(args, train, []string{"10000000", "--each", cmp.Or(*soakEach, 20*time.Millisecond).String()})
	if detached {
		c.run(c.hosts[0], append([]string{"--detach"}, args...)...)
	} else {
		c.start(args...)
	}
	c.settle()
	c.suffer(c.fault)
	if detached {
		c.until("three live coordinator replicas", c.kept)
		c.run(c.terminal(), "stop", c.name)
		c.await("the verdict", func() bool { _, err := os.Stat(c.verdict); return err == nil })
	} else {
		c.interrupt()
	}
	v := c.checkSteps()
	alone := filepath.Join(c.dir, "alone.jsonl")
	c.run(c.hosts[0], slices.Concat([]string{"-q", "-np", "2", "--metrics", alone}, train, []string{strconv.Itoa(v.Steps/20 + 1)})...)
	checkLosses(t, c.metrics, alone)
	if detached {
		c.checkAccounts(v)
	}
	c.checkLeft()
}

// build creates a different gorun binary by appending one byte.
func (c *soakedCluster) build() {
	c.Helper()
	text, err := os.ReadFile(c.gorun)
	if err == nil {
		err = os.Mkdir(filepath.Join(c.dir, "other"), 0o700)
	}
	c.other = filepath.Join(c.dir, "other", "gorun")
	if err == nil {
		err = os.WriteFile(c.other, append(text, 0), 0o700)
	}
	if err != nil {
		c.Fatal(err)
	}
}

// run runs gorun on a host.
func (c *soakedCluster) run(h *soakedHost, args ...string) (out string) {
	c.Helper()
	out, err := c.try(h, args...)
	if err != nil {
		c.Fatalf("gorun %s on %s: %v: %s", strings.Join(args, " "), h.name, err, out)
	}
	return out
}

func (c *soakedCluster) try(h *soakedHost, args ...string) (out string, err error) {
	cmd := exec.Command(c.gorun, args...)
	cmd.Env = h.env
	text, err := cmd.CombinedOutput()
	return string(text), err
}

// terminal returns a host that lists the job. Other hosts can't query the job here, because everything listens on
// loopback.
func (c *soakedCluster) terminal() *soakedHost {
	c.Helper()
	if !c.detached {
		return &soakedHost{name: "the launcher's host", env: c.env}
	}
	there, i := c.there(), 0
	c.until("a host with a coordinator replica", func() bool {
		i = slices.IndexFunc(there, func(h *soakedHost) bool {
			jobs, err := steer.FindHere(h.runtime())
			return err == nil && len(jobs) == 1
		})
		return i >= 0
	})
	return there[i]
}

// settle waits until the job trains with all its ranks. Three hosts always have enough slots.
func (c *soakedCluster) settle() {
	c.Helper()
	c.advance(c.size, 2)
}

// kept reports whether the job can survive the loss of a coordinator replica: it has three live voters, none on a
// drained host.
func (c *soakedCluster) kept() bool {
	if !c.ask(func(ctx context.Context, v *control.Visitor) (err error) { c.keepers, err = v.Keepers(ctx); return err }) {
		return false
	}
	n := 0
	for _, h := range c.there() {
		if !h.drained && isRunning(c.keepers.PIDs[h.name]) {
			n++
		}
	}
	return n == 3 && len(c.keepers.Hosts) == 3 && slices.Contains(c.keepers.Hosts, c.keepers.Leader)
}

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// checkSteps checks that the metrics have each step of the verdict exactly once, in order, with 16 samples and a
// timestamp within the job's lifetime.
func (s *soaked) checkSteps() (v job.Verdict) {
	s.Helper()
	text, err := os.ReadFile(s.verdict)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		s.Fatal(err)
	}
	before := journal.Metrics{T: v.Started}
	for _, m := range readMetrics(s.T, s.metrics) {
		if m.Step != before.Step+1 || m.Samples != 16 {
			s.Errorf("step %d of generation %d follows step %d of %d, with %d of 16 samples", m.Step, m.Generation, before.Step, before.Generation, m.Samples)
		}
		if m.T < before.T || m.T > v.Started+v.Seconds+0.1 {
			s.Errorf("step %d was at %f, after %f, and the job took from %f for %f s", m.Step, m.T, before.T, v.Started, v.Seconds)
		}
		before = m
	}
	if before.Step != v.Steps {
		s.Errorf("the metrics end with step %d, the verdict with %d", before.Step, v.Steps)
	}
	s.Logf("%d steps", v.Steps)
	return v
}

func readMetrics(t *testing.T, path string) (all []journal.Metrics) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var m journal.Metrics
		if err := json.Unmarshal(line, &m); err != nil || m.Loss == nil {
			t.Fatalf("%s: no step with a loss: %v", line, err)
		}
		all = append(all, m)
	}
	return all
}

// checkAccounts checks that gorun explain agrees with the verdict on every host, even after all coordinator
// replicas have exited.
func (c *soakedCluster) checkAccounts(v job.Verdict) {
	c.Helper()
	for _, h := range c.there() {
		c.end(h)
		c.up(h)
	}
	for _, h := range c.there() {
		var told steer.Account
		if err := json.Unmarshal([]byte(c.run(h, "explain", "--json", c.name)), &told); err != nil {
			c.Fatal(err)
		}
		if !told.Ended || told.Status == nil || *told.Status != v.Status || told.Steps != v.Steps || told.Generations != v.Generations ||
			!approx.Equal(told.Started, v.Started, 1e-3) || !approx.Equal(told.Seconds, v.Seconds, 1e-3) {
			told.Events = nil
			c.Errorf("%s tells %+v, the verdict is %+v", h.name, told, v)
		}
	}
}

// checkLeft checks that the job and the stopped agents leave no processes, files or used slots behind. It first
// runs another job, which removes the files of killed processes.
func (c *soakedCluster) checkLeft() {
	c.Helper()
	for _, h := range c.there() {
		if h.drained {
			c.run(c.there()[0], "drain", "--undo", h.name)
		}
	}
	c.known()
	c.run(c.there()[0], "--join", c.there()[0].addr(), "--spread", "-np", strconv.Itoa(2*len(c.there())), "true")
	c.await("all slots to be free", func() bool {
		all := c.look(c.there()[0])
		return len(all) > 0 && !slices.ContainsFunc(all, func(h cluster.HostInfo) bool { return !h.Drained && h.Free != h.Slots })
	})
	for _, h := range c.there() {
		c.end(h)
	}
	for _, h := range c.hosts {
		c.await("no process to be left on "+h.name, func() bool { return len(h.living()) == 0 })
		for _, sub := range []string{"tmp", "run/gorun"} {
			left, err := os.ReadDir(filepath.Join(h.dir, sub))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				c.Error(err)
			}
			for _, f := range left {
				if strings.HasSuffix(f.Name(), ".claims") {
					continue // an empty lock file, shared by all agents of that name
				}
				c.Errorf("%s/%s is left on %s", sub, f.Name(), h.name)
			}
		}
	}
}

// checkLosses checks that each step has the same loss in two metrics files.
func checkLosses(t *testing.T, metrics, alone string) {
	t.Helper()
	read := func(path string) map[int]float64 {
		losses := map[int]float64{}
		for _, m := range readMetrics(t, path) {
			losses[m.Step] = *m.Loss
		}
		return losses
	}
	want, most := read(alone), 0.0
	for step, loss := range read(metrics) {
		w, there := want[step]
		if !there || !approx.Equal(loss, w, 1e-4) {
			t.Errorf("step %d has the loss %g, want %g", step, loss, w)
			return
		}
		most = max(most, approx.Diff(loss, w))
	}
	t.Logf("losses differ by %g at most", most)
}

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
)

// ask sends a request to the job over a persistent connection, and reports whether it succeeded.
func (s *soaked) ask(question func(context.Context, *control.Visitor) error) bool {
	ctx, cancel := context.WithTimeout(s.Context(), time.Second)
	defer cancel()
	for i := 0; s.visitor == nil && i < len(s.lists); i++ {
		if jobs, err := steer.FindHere(s.lists[i]); err == nil && len(jobs) == 1 {
			s.name = jobs[0].Job
			s.visitor, _ = jobs[0].Visit(ctx) // on failure, try the next list
		}
	}
	if s.visitor != nil && question(ctx, s.visitor) != nil {
		s.hangUp()
	}
	return s.visitor != nil
}

func (s *soaked) hangUp() {
	if s.visitor != nil {
		s.visitor.Close()
		s.visitor = nil
	}
}

// advance waits until the job has run more steps, and the last one ran in the current generation with size live
// ranks.
func (s *soaked) advance(size, steps int) {
	s.Helper()
	ps := func(ctx context.Context, v *control.Visitor) error {
		text, err := v.PS(ctx)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &s.ranks)
	}
	began := s.newest().Step
	s.until(fmt.Sprintf("%d more steps on %d ranks", steps, size), func() bool {
		m := s.newest()
		if m.Step < began+steps || m.Size != size || !s.ask(ps) || len(s.ranks) != size {
			return false
		}
		return !slices.ContainsFunc(s.ranks, func(r job.RankState) bool { return r.Generation != m.Generation || !isRunning(r.PID) })
	})
}

// newest returns the last step in the metrics, or the zero value if there is none.
func (s *soaked) newest() (m journal.Metrics) {
	f, err := os.Open(s.metrics)
	if err != nil {
		return m
	}
	defer f.Close()
	_, _ = f.Seek(-1024, io.SeekEnd) // a shorter file is read whole
	text, _ := io.ReadAll(f)
	if all := bytes.Split(text, []byte("\n")); len(all) > 1 {
		_ = json.Unmarshal(all[len(all)-2], &m) // checkSteps reports malformed lines
	}
	return m
}

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil
}

// tell logs the job's state and events if the test has failed.
func (s *soaked) tell() {
	if !s.Failed() {
		return
	}
	s.ask(func(context.Context, *control.Visitor) error { return nil }) // sets s.name
	s.Logf("seed %d, at or after %q: ranks %+v, coordinators %+v", *soakSeed, s.doing, s.ranks, s.keepers)
	select {
	case <-s.gone:
		s.Logf("it has ended with %v:\n%s", s.job.ProcessState, s.said.String())
		return
	default:
	}
	for _, list := range s.lists {
		ask := exec.Command(s.gorun, "events", s.name)
		ask.Env = append(slices.Clone(s.env), "XDG_RUNTIME_DIR="+filepath.Dir(list))
		if out, err := ask.Output(); err == nil {
			s.Logf("its events:\n%s", out)
			return
		}
	}
}

// until is like await, but fails the test if the job ends.
func (s *soaked) until(what string, seen func() bool) {
	s.Helper()
	s.await(what, func() bool {
		select {
		case <-s.gone:
			s.Fatalf("%s: the job has ended:\n%s", what, s.said.String())
		default:
		}
		if v, err := os.ReadFile(s.verdict); err == nil {
			s.Fatalf("%s: the job has ended: %s", what, v)
		}
		return seen()
	})
}

// await waits up to two minutes for a condition.
func (s *soaked) await(what string, seen func() bool) {
	s.Helper()
	again := time.NewTicker(50 * time.Millisecond) // as often as ranks report
	defer again.Stop()
	late := time.NewTimer(2 * time.Minute)
	defer late.Stop()
	for !seen() {
		select {
		case <-again.C:
		case <-late.C:
			s.Fatalf("%s: not within two minutes", what)
		}
	}
}

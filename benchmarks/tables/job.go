package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// ours is the name under which gorun appears in the results, next to the libraries that it is compared with.
const ours = "gorun"

// Names of the files that a gorun job writes to its task's directory.
const (
	resultFile = "result.json"
	victimFile = "victim" // the PID of the last rank
	stepsFile  = "steps.jsonl"
)

// job runs a task under gorun with an empty cache. If killAfter is positive, it kills a rank after that many steps
// and returns the resulting pause.
func (b *bench) job(ctx context.Context, t task, killAfter int) (m measured, pause float64, err error) {
	if t.Folder, err = os.MkdirTemp(b.scratch, "job-"); err != nil {
		return m, 0, err
	}
	defer os.RemoveAll(t.Folder)
	t.Scores = filepath.Join(t.Folder, "scores")
	path, steps := filepath.Join(t.Folder, "task.json"), filepath.Join(t.Folder, stepsFile)
	self, err := os.Executable()
	if err = errors.Join(err, writeJSON(path, t)); err != nil {
		return m, 0, err
	}
	cmd := exec.CommandContext(ctx, b.gorun, "-q", "--no-mlflow", "-np", strconv.Itoa(t.Threads), "-x", "GOMAXPROCS=1", "--metrics", steps, self, "rank", path)
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+t.Folder, "XDG_STATE_HOME="+t.Folder)
	cmd.Stderr = os.Stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	if err := cmd.Start(); err != nil {
		return m, 0, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for killAfter > 0 && len(ended) == 0 && !kill(t.Folder, killAfter) {
		<-look.C
	}
	if err := <-ended; err != nil {
		return m, 0, fmt.Errorf("%s: %w", b.gorun, err)
	}
	if err := readJSON(filepath.Join(t.Folder, resultFile), &m); err != nil || t.Kind == "neighbours" || t.Kind == "read" {
		return m, 0, err
	}
	judged, err := b.peers.ask("judge", t)
	m.Quality = judged.Quality
	if err == nil && killAfter > 0 {
		pause, err = pauseOf(readSteps(steps))
	}
	return m, pause, err
}

// step is a line of gorun's --metrics.
type step struct {
	T          float64
	Generation int
}

// readSteps reads the metrics file and skips any incomplete line.
func readSteps(path string) (all []step) {
	text, _ := os.ReadFile(path)
	for line := range bytes.Lines(text) {
		var s step
		if json.Unmarshal(line, &s) == nil {
			all = append(all, s)
		}
	}
	return all
}

// kill kills the last rank if the job has completed the given number of steps, and reports whether it did.
func kill(folder string, after int) bool {
	var pid int
	return len(readSteps(filepath.Join(folder, stepsFile))) >= after &&
		readJSON(filepath.Join(folder, victimFile), &pid) == nil && pid > 1 && syscall.Kill(pid, syscall.SIGKILL) == nil
}

// pauseOf returns the total time by which the first step of each new generation exceeded the median step.
func pauseOf(steps []step) (float64, error) {
	var usual, first []float64
	for i := 1; i < len(steps); i++ {
		took := steps[i].T - steps[i-1].T
		if steps[i].Generation == steps[i-1].Generation {
			usual = append(usual, took)
		} else {
			first = append(first, took)
		}
	}
	if len(first) == 0 || len(usual) == 0 {
		return 0, errors.New("the job finished before its rank was killed")
	}
	slices.Sort(usual)
	pause := 0.0
	for _, took := range first {
		pause += took - usual[len(usual)/2]
	}
	return pause, nil
}

func writeJSON(path string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

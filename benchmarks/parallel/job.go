package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// jobTimeout is the time limit for one job.
const jobTimeout = 2 * time.Minute

// bench holds the settings for running one experiment.
type bench struct {
	gorun string
	quick bool   // run only a smoke test
	part  string // the part being measured
}

// step holds the relevant fields of a line of gorun's --metrics output.
type step struct {
	T           float64 // end of the step, in Unix seconds
	Step        int
	Generation  int
	Size        int
	Loss        float64
	ComputeMS   float64 `json:"compute_ms"`
	CommMS      float64 `json:"comm_ms"`
	WaitMS      float64 `json:"wait_ms"`
	OptimizerMS float64 `json:"optimizer_ms"`
}

// outcome holds a finished job's metrics and output.
type outcome struct {
	steps  []step
	output []byte // of gorun and its ranks
}

// job runs the current experiment's training program under gorun, waits for it, and returns its metrics and output.
// args are passed to the program, and flags, such as "-np", "4", to gorun. Each rank has one thread, as gorun plan
// assumes.
func (b *bench) job(ctx context.Context, flags []string, args ...string) (o outcome, err error) {
	dir, err := os.MkdirTemp("", "parallel-")
	if err != nil {
		return o, err
	}
	defer os.RemoveAll(dir)
	metrics := filepath.Join(dir, "metrics")
	if o.output, err = b.call(ctx, dir, slices.Concat(flags, []string{"--threads", "1", "--metrics", metrics}), args); err != nil {
		return o, err
	}
	lines, err := os.ReadFile(metrics)
	if err != nil {
		return o, err
	}
	for line := range bytes.Lines(lines) {
		var s step
		if err := json.Unmarshal(line, &s); err != nil {
			return o, fmt.Errorf("gorun's metrics: %w", err)
		}
		o.steps = append(o.steps, s)
	}
	return o, nil
}

// call runs the current experiment's training program under gorun and returns the output. gorun keeps all its files
// in dir.
func (b *bench) call(ctx context.Context, dir string, flags, args []string) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.gorun, slices.Concat(flags, []string{self, "rank", b.part}, args)...)
	cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+dir, "XDG_CONFIG_HOME="+dir, "XDG_STATE_HOME="+dir)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 10*time.Second
	output, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("gorun %v %v: %w: %s", flags, args, err, bytes.TrimSpace(output))
	}
	return output, nil
}

// stepMS returns the median step time in milliseconds, ignoring the first quarter of the steps.
func (o outcome) stepMS() (float64, error) {
	var times []float64
	for i := 1 + len(o.steps)/4; i < len(o.steps); i++ {
		times = append(times, 1000*(o.steps[i].T-o.steps[i-1].T))
	}
	if len(times) == 0 {
		return 0, fmt.Errorf("%d steps are too few to time: %s", len(o.steps), o.output)
	}
	return median(times), nil
}

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// warm is the number of warm-up steps, which are not timed. Memory is fully allocated only in the second step.
const warm = 2

// A trial holds the raw observations of one training run: its log records, its peak memory, and when a rank was
// killed.
type trial struct {
	records  []record
	rss, pss int64   // peak bytes, summed over all ranks
	killed   float64 // when a rank was killed, in Unix seconds; 0 for never
}

// runTrial runs command with the task's file as an extra argument. If killAfter is not 0, it kills rank 1 as soon
// as that rank has completed killAfter steps.
func runTrial(ctx context.Context, dir string, command []string, t task, killAfter int) (*trial, error) {
	t.Log = filepath.Join(dir, "log")
	path := filepath.Join(dir, "task.json")
	if err := os.WriteFile(t.Log, nil, 0o600); err != nil {
		return nil, err
	}
	if err := writeJSON(path, t); err != nil {
		return nil, err
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], append(command[1:], path)...)
	cmd.Env = append(os.Environ(), "OMP_NUM_THREADS=1", "MKL_NUM_THREADS=1", "HF_HUB_OFFLINE=1")
	cmd.Stdout, cmd.Stderr = &said, &said
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for r := new(trial); ; {
		select {
		case err := <-ended:
			r.read(t.Log)
			if err != nil || len(r.records) == 0 {
				return nil, fmt.Errorf("%s: %d records, %v: %s", strings.Join(command, " "), len(r.records), err, bytes.TrimSpace(said.Bytes()))
			}
			return r, nil
		case <-tick.C:
			r.read(t.Log)
			r.watch(killAfter)
		}
	}
}

// read reads the log's new records. An incomplete line is left for the next call.
func (r *trial) read(path string) {
	text, _ := os.ReadFile(path)
	lines := bytes.SplitAfter(text, []byte("\n"))
	for _, line := range lines[min(len(r.records), len(lines)-1) : len(lines)-1] {
		var one record
		if json.Unmarshal(line, &one) != nil {
			return
		}
		r.records = append(r.records, one)
	}
}

// watch updates the ranks' total memory use, and kills rank 1 once it reaches step killAfter, if that is positive.
// It does nothing after the kill.
//
// RSS is the peak that the kernel records. PSS, which counts shared pages once, is slow to read and is therefore
// sampled only during the last warm-up step.
func (r *trial) watch(killAfter int) {
	if r.killed != 0 {
		return
	}
	last := map[int]record{}
	for _, one := range r.records {
		last[one.PID] = one
	}
	var rss, pss int64
	for pid, one := range last {
		rss += kilobytes(pid, "status", "VmHWM:")
		if one.Step == warm-1 {
			pss += kilobytes(pid, "smaps_rollup", "Pss:")
		}
		if killAfter > 0 && one.Rank == 1 && one.Step >= killAfter && syscall.Kill(pid, syscall.SIGKILL) == nil {
			r.killed = now()
		}
	}
	r.rss, r.pss = max(r.rss, rss<<10), max(r.pss, pss<<10)
}

// kilobytes returns a field of a process's file in /proc, or 0 if it is missing.
func kilobytes(pid int, file, field string) (n int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if _, rest, ok := strings.Cut(string(text), "\n"+field); ok {
		_, _ = fmt.Sscan(rest, &n)
	}
	return n
}

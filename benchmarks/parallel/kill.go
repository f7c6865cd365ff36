package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/worker"
)

// killedAfter is the step after which a rank is killed.
const killedAfter = 8

// measureKill sends SIGKILL to a rank that has a data-parallel peer, and measures the time until the next step
// completes.
func measureKill(ctx context.Context, b *bench) ([][]string, error) {
	dir, err := os.MkdirTemp("", "parallel-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	t, times := transformer{Width: 128, Blocks: 4, Places: 16, Batch: 8, Steps: killedAfter + 4, File: filepath.Join(dir, "killed")}, 7
	if b.quick {
		times = 1
	}
	rows := [][]string{{"replicas×split×stages", "kills", "median_pause_s", "longest_pause_s", "steps_lost"}}
	for _, t := range []transformer{t.on(2, 2, 1), t.on(2, 1, 2), t.on(2, 2, 2), t.on(3, 2, 2).with("ShardOptimizer"), t.on(3, 2, 2).with("ShardParameters")} {
		var pauses []float64
		lost := 0
		for range times {
			o, err := t.run(ctx, b)
			if err != nil {
				return nil, err
			}
			text, err := os.ReadFile(t.File)
			if err != nil {
				return nil, err
			}
			killed, err := strconv.ParseFloat(string(text), 64)
			next := slices.IndexFunc(o.steps, func(s step) bool { return s.Generation > 1 && s.Step != killedAfter })
			if err != nil || next < 0 {
				return nil, fmt.Errorf("%s completed no step after the kill at %s: %s", t.division(), text, o.output)
			}
			pauses, lost = append(pauses, o.steps[next].T-killed/1e6), lost+max(0, killedAfter+1-o.steps[next].Step)
		}
		rows = append(rows, row(t.division(), times, median(pauses), slices.Max(pauses), lost))
	}
	return rows, nil
}

// killOne makes rank 1 of the first generation record the time and kill itself.
func killOne(t transformer, s *worker.Session) error {
	if s.Generation() > 1 || s.Rank() != 1 || s.StepsDone() != killedAfter {
		return nil
	}
	if err := os.WriteFile(t.File, strconv.AppendInt(nil, time.Now().UnixMicro(), 10), 0o600); err != nil {
		return err
	}
	return syscall.Kill(os.Getpid(), syscall.SIGKILL)
}

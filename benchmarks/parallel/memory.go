package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// measureMemory compares the largest peak RSS of any rank with the peak RSS of a single-rank job.
func measureMemory(ctx context.Context, b *bench) ([][]string, error) {
	t := transformer{Width: 768, Blocks: 8, Places: 32, Batch: 4, Steps: 2}
	if b.quick {
		t.Width, t.Blocks = 128, 4
	}
	rows := [][]string{{"replicas×split×stages", "peak_mib", "share_of_whole"}}
	whole := 0.0
	layouts := []transformer{
		t.on(1, 1, 1), t.on(1, 2, 1), t.on(1, 4, 1), t.on(1, 1, 2), t.on(1, 1, 4), t.on(1, 2, 2),
		t.on(4, 1, 1), t.on(3, 1, 1).with("ShardOptimizer"), t.on(4, 1, 1).with("ShardOptimizer"), t.on(4, 2, 1).with("ShardOptimizer"),
	}
	for _, t := range layouts {
		o, err := t.run(ctx, b, "--transport", "tcp") // with shared memory, RSS would include the peers' gradients
		if err != nil {
			return nil, err
		}
		var kib float64
		_, said, _ := strings.Cut(string(o.output), "peak KiB ")
		if _, err := fmt.Sscan(said, &kib); err != nil {
			return nil, fmt.Errorf("%s did not report its peak memory: %s", t.division(), o.output)
		}
		if whole == 0 {
			whole = kib
		}
		rows = append(rows, row(t.division(), kib/1024, kib/whole))
	}
	return rows, nil
}

// logPeak logs the largest peak RSS of any rank after the last step.
func logPeak(t transformer, s *worker.Session) error {
	if s.StepsDone() < t.Steps {
		return nil
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	kib := []int64{0}
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &kib[0]); err != nil {
		return fmt.Errorf("VmHWM of /proc/self/status: %w", err)
	}
	if err := s.Comm().AllReduce(kernels.Of(kib), kernels.Max); err != nil {
		return err
	}
	s.Log("peak KiB %d", kib[0])
	return nil
}

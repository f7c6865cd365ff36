package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// measureSharded compares ShardParameters (FSDP) with full replicas, for a GPT with 14 million parameters and
// AdamW. Memory is the largest proportional set size of any rank after the last step, which counts shared pages
// once.
func measureSharded(ctx context.Context, b *bench) ([][]string, error) {
	sizes, steps := []int{2, 4, 8}, "5"
	if b.quick {
		sizes, steps = []int{4}, "3"
	}
	rows := [][]string{{"ranks", "state", "mib_a_rank", "step_ms", "last_loss"}}
	for _, ranks := range sizes {
		for _, state := range []string{"replicas", "sharded"} {
			o, err := b.job(ctx, []string{"-np", strconv.Itoa(ranks)}, state, steps)
			if err != nil {
				return nil, err
			}
			ms, err := o.stepMS()
			if err != nil {
				return nil, err
			}
			kib, err := numberAfter(string(o.output), "resident KiB")
			if err != nil {
				return nil, err
			}
			rows = append(rows, row(ranks, state, float64(kib)/1024, ms, fmt.Sprintf("%.6f", o.steps[len(o.steps)-1].Loss)))
		}
	}
	return rows, nil
}

// shardedRank trains with replicated or sharded parameters for the given number of steps.
func shardedRank(ctx context.Context, args []string) error {
	const batch, places, words = 8, 16, 256
	var state string
	var steps int
	if _, err := fmt.Sscan(strings.Join(args, " "), &state, &steps); err != nil || !slices.Contains([]string{"replicas", "sharded"}, state) {
		return worker.BadInput(fmt.Errorf("%q: want replicas or sharded, and a number of steps", args))
	}
	m, err := model.Of(nn.Net{Input: nn.Shape{places}, Layer: nn.GPT{Vocabulary: words, Width: 384, Heads: 8, Blocks: 8}, Loss: nn.CrossEntropy{}})
	if err != nil {
		return err
	}
	counting := func(sample int, inputs ...[]float32) error {
		for i := range places {
			inputs[0][i], inputs[1][i] = float32((sample+i)%words), float32((sample+i+1)%words)
		}
		return nil
	}
	st := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(1e-4), ShardParameters: state == "sharded"}
	return worker.Run(ctx, st, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: batch * steps, Batch: batch, Epochs: 1}) {
			_, err := s.Train(step, counting)
			if err == nil && s.StepsDone() == steps {
				err = logResident(s)
			}
			if err != nil {
				return err
			}
		}
		return s.Err()
	})
}

// logResident logs the largest PSS of any rank. It is collective.
func logResident(s *worker.Session) error {
	text, err := os.ReadFile("/proc/self/smaps_rollup")
	if err != nil {
		return err
	}
	own, err := numberAfter(string(text), "Pss:")
	if err != nil {
		return err
	}
	kib := []int64{own}
	if err := s.Comm().AllReduce(kernels.Of(kib), kernels.Max); err != nil {
		return err
	}
	s.Log("resident KiB %d", kib[0])
	return nil
}

// numberAfter returns the number that follows label in text.
func numberAfter(text, label string) (n int64, err error) {
	_, rest, _ := strings.Cut(text, label)
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("no number after %q in: %s", label, text)
	}
	return n, nil
}

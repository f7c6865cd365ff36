package main

import (
	"context"
	"fmt"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/topology"
)

// measureLoss compares the loss at each step under several parallel layouts with the loss on a single rank.
func measureLoss(ctx context.Context, b *bench) ([][]string, error) {
	t := transformer{Width: 64, Blocks: 4, Places: 16, Batch: 16, Steps: 100}
	if b.quick {
		t.Steps = 5
	}
	all := []transformer{t.on(1, 1, 1), t.on(1, 2, 1), t.on(1, 3, 1), t.on(1, 4, 1), t.on(1, 1, 2), t.on(1, 2, 2), t.on(2, 2, 2)}
	all = append(all, t.on(3, 2, 2).with("ShardOptimizer"), t.on(3, 2, 2).with("ShardParameters"))
	for t.Pipeline = range topology.ZeroBubble + 1 {
		t.Recompute = t.Pipeline == topology.GPipe
		all = append(all, t.on(1, 1, 4))
	}
	rows := [][]string{{"replicas×split×stages", "steps", "last_loss", "last_difference", "largest_difference"}}
	var whole []step
	for _, t := range all {
		o, err := t.run(ctx, b)
		if err != nil {
			return nil, err
		}
		if len(o.steps) != t.Steps {
			return nil, fmt.Errorf("%s reported %d of %d steps", t.division(), len(o.steps), t.Steps)
		}
		if whole == nil {
			whole = o.steps
		}
		last, largest := 0.0, 0.0
		for i, s := range o.steps {
			last = approx.Diff(s.Loss, whole[i].Loss)
			largest = max(largest, last)
		}
		rows = append(rows, row(t.division(), t.Steps, fmt.Sprintf("%.7f", o.steps[t.Steps-1].Loss), last, largest))
	}
	return rows, nil
}

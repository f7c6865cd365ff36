package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/sizing"
)

// measurePredictions runs divisions as gorun plan has priced them, and compares the times of their steps.
func measurePredictions(ctx context.Context, b *bench) ([][]string, error) {
	t := transformer{Width: 192, Blocks: 4, Places: 64, Batch: 16, Steps: 12}
	recomputed := t.on(1, 1, 2)
	recomputed.Recompute = true
	worlds := [][]transformer{
		{t.on(2, 1, 1), t.on(1, 2, 1), t.on(1, 1, 2), recomputed},
		{t.on(4, 1, 1), t.on(1, 4, 1), t.on(1, 1, 4), t.on(1, 2, 2)},
		{t.on(8, 1, 1), t.on(2, 2, 2), t.on(1, 2, 4)},
	}
	if b.quick {
		worlds = [][]transformer{worlds[0][:3]}
	}
	rows := [][]string{{"ranks", "replicas×split×stages", "micro_batches", "predicted_ms", "measured_ms", "error_percent"}}
	for _, world := range worlds {
		plan, err := world[0].plan(ctx, b)
		if err != nil {
			return nil, err
		}
		for _, t := range world {
			i := slices.IndexFunc(plan.Options, func(o sizing.Option) bool {
				return o.Split == t.Split && o.Stages == t.Stages && o.Recompute == t.Recompute && !o.ShardOptimizer
			})
			if i < 0 {
				return nil, fmt.Errorf("gorun plan has not priced %s", t.division())
			}
			t.Accumulate = plan.Options[i].Accumulate
			o, err := t.run(ctx, b)
			if err != nil {
				return nil, err
			}
			measured, err := o.stepMS()
			if err != nil {
				return nil, err
			}
			predicted := plan.Options[i].Step.Total
			rows = append(rows, row(t.Ranks, t.division(), t.Accumulate, predicted, measured, fmt.Sprintf("%+.1f", 100*(predicted/measured-1))))
		}
	}
	return rows, nil
}

// plan is what gorun plan says about t on this host.
func (t transformer) plan(ctx context.Context, b *bench) (p sizing.Plan, err error) {
	dir, err := os.MkdirTemp("", "parallel-")
	if err != nil {
		return p, err
	}
	defer os.RemoveAll(dir)
	text, err := b.call(ctx, dir, []string{"plan", "--json", "-np", strconv.Itoa(t.Ranks)}, []string{t.argument()})
	if err != nil {
		return p, err
	}
	err = json.Unmarshal(text, &p)
	return p, err
}

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
)

// measurePredictions compares the step times that gorun plan predicts for several parallel layouts with measured
// times.
func measurePredictions(ctx context.Context, b *bench) ([][]string, error) {
	t := transformer{Width: 192, Blocks: 4, Places: 64, Batch: 16, Steps: 12}
	recomputed := t.on(1, 1, 2)
	recomputed.Recompute = true
	tabled := t
	tabled.TableRows = 1 << 16
	// The jobs of a world have the same model and number of ranks, so one plan covers them.
	worlds := [][]transformer{
		{t.on(2, 1, 1), t.on(1, 2, 1), t.on(1, 1, 2), recomputed, t.on(2, 1, 1).with("ShareState")},
		{t.on(4, 1, 1), t.on(1, 4, 1), t.on(1, 1, 4), t.on(1, 2, 2)},
		{t.on(8, 1, 1), t.on(2, 2, 2), t.on(1, 2, 4)},
		{t.on(4, 1, 1).with("ShardOptimizer"), t.on(4, 1, 1).with("ShardParameters"), t.on(4, 1, 1).with("ShareState")},
		{t.on(4, 2, 1).with("ShardOptimizer"), t.on(4, 2, 1).with("ShardParameters"), t.on(4, 1, 2).with("ShardParameters")},
		{tabled.on(2, 1, 1), tabled.on(1, 1, 2)},
		{tabled.on(4, 1, 1), tabled.on(4, 1, 1).with("ShardParameters")},
	}
	rounds := 3 // alternate planning and running, because the machine's speed drifts
	if b.quick {
		worlds, rounds = [][]transformer{worlds[0][:3]}, 1
	}
	rows := [][]string{{"ranks", "replicas×split×stages", "micro_batches", "predicted_ms", "measured_ms", "error_percent"}}
	for _, world := range worlds {
		predicted, measured := make([][]float64, len(world)), make([][]float64, len(world))
		for range rounds {
			plan, err := world[0].plan(ctx, b)
			if err != nil {
				return nil, err
			}
			for i := range world {
				priced, took, err := world[i].asPlanned(ctx, b, plan)
				if err != nil {
					return nil, err
				}
				predicted[i], measured[i] = append(predicted[i], priced), append(measured[i], took)
			}
		}
		for i, t := range world {
			priced, took := median(predicted[i]), median(measured[i])
			rows = append(rows, row(t.Ranks, t.division(), t.Accumulate, priced, took, fmt.Sprintf("%+.1f", 100*(priced/took-1))))
		}
	}
	return rows, nil
}

// asPlanned runs t with the number of micro-batches that gorun plan chose for its parallel layout. It returns the
// predicted and the measured step time in milliseconds.
func (t *transformer) asPlanned(ctx context.Context, b *bench, plan sizing.Plan) (predicted, measured float64, err error) {
	st := t.state()
	i := slices.IndexFunc(plan.Options, func(o sizing.Option) bool {
		return o.Division == sizing.Division{
			Split: t.Split, Stages: t.Stages, Accumulate: o.Accumulate, Recompute: t.Recompute,
			ShardOptimizer: st.ShardOptimizer, ShardParameters: st.ShardParameters, ShareState: st.ShareState,
		}
	})
	if i < 0 {
		return 0, 0, fmt.Errorf("gorun plan has no estimate for %s", t.division())
	}
	t.Accumulate = plan.Options[i].Accumulate
	o, err := t.run(ctx, b)
	if err != nil {
		return 0, 0, err
	}
	measured, err = o.stepMS()
	return plan.Options[i].Step.Total, measured, err
}

// plan returns the output of gorun plan for t on this host.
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

package views

import (
	"context"

	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/runs"
)

// runsView describes the view that records every job in the run history, for gorun runs and gorun compare. Each
// coordinator replica records the job on its own host.
func runsView() viewKind {
	return viewKind{
		name: "gorun runs", everywhere: true,
		count: func(c *Config) int { return one(c.State != "") },
		open: func(_ context.Context, in instance, run view.Run) (view.View, error) {
			return runs.Keep(in.State, run), nil
		},
	}
}

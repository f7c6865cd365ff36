package views

import (
	"context"

	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/mlflow"
)

// mlflowView describes the view that logs a job to MLflow. It is enabled if MLFLOW_TRACKING_URI is set. Its errors
// never fail a job, because the variable may be meant for the program.
func mlflowView() viewKind {
	const name = "MLFLOW_TRACKING_URI"
	return viewKind{
		name: name, variables: []string{"MLFLOW_*"}, holds: mlflow.Holds,
		count: func(c *Config) int { return one(c.setting(name) != "" && !c.NoMLflow) },
		open: func(_ context.Context, in instance, run view.Run) (view.View, error) {
			v, err := mlflow.Open(mlflow.Config{Lookup: in.lookup, Note: in.Note, Warn: in.warner(name)}, run)
			if err != nil {
				in.warner(name)(err.Error() + "; the job continues, and --no-mlflow leaves the variable to the program")
				return noopView{}, nil
			}
			return v, nil
		},
	}
}

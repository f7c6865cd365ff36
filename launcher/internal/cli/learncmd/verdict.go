package learncmd

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker"
)

// reportedName is the key under which the worker session stores the metrics that have been reported.
const reportedName = "metrics of gorun learn"

// verdictValues returns the metrics for the job's verdict. The prefix val_ marks the saved model's validation
// metrics, and cv_ the means over the folds. Without validation rows, the means have both prefixes, so that a sweep
// can always use val_loss.
func (in *fitState) verdictValues() map[string]float64 {
	values := map[string]float64{}
	if folds := in.result.CrossValidation; folds != nil {
		for name, m := range folds.Metrics {
			if values["cv_"+name] = m.Mean; in.held == nil {
				values["val_"+name] = m.Mean
			}
		}
	}
	for name, value := range in.result.Metrics {
		if strings.HasPrefix(name, "val_") && !math.IsNaN(value) && !math.IsInf(value, 0) {
			values[name] = value
		}
	}
	return values
}

// reportMetrics reports the final metrics in a step of their own, because the last training step may have reported
// other values under the same names. It is collective.
func (in *fitState) reportMetrics(s *worker.Session) error {
	values := in.verdictValues()
	if len(values) == 0 {
		return nil
	}
	report := func() {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			s.Report(name, values[name])
		}
	}
	kept, err := s.Kept(reportedName)
	if err != nil {
		return err
	}
	text := fmt.Sprint(values)
	if string(kept) == text { // the step is done, but this rank 0 may be a new process
		report()
		return nil
	}
	return s.Sum(nil, func() worker.Progress {
		s.Keep(reportedName, []byte(text))
		report()
		return worker.Progress{What: "metrics", Done: 1, Of: 1, NoLoss: true}
	})
}

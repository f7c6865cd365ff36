package promotion

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving/evaluate"
)

// ErrGate is wrapped by the error for a version that fails the promotion gate, or that the servers following the
// alias would refuse as incompatible.
var ErrGate = errors.New("does not pass")

// DefaultTolerance is the default for [Gate.Tolerance]: how much worse than the current version a new classifier
// may score on metrics other than Gate.Metric, and still be promoted.
const DefaultTolerance = 0.01

// A Gate holds the quality thresholds that a model version must meet to be promoted. They apply to the whole test
// set and to each group (subset) of its rows.
type Gate struct {
	MinAccuracy *float64 `json:"min_accuracy,omitempty"` // for classifiers
	MaxError    *float64 `json:"max_error,omitempty"`    // for regressions
	Margin      float64  `json:"margin"`                 // required improvement over the current version; negative allows a decline
	GroupMargin float64  `json:"group_margin"`           // like Margin, for each group
	MinGroup    int      `json:"min_group"`              // smaller groups are reported but not enforced; a smaller test set is refused

	MinAUC     *float64 `json:"min_auc,omitempty"`
	MaxLogLoss *float64 `json:"max_log_loss,omitempty"`
	// Metric is the metric that Margin and GroupMargin apply to. If it is empty, accuracy or RMSE is used.
	Metric evaluate.Metric `json:"metric,omitempty"`
	// Tolerance is how much worse than the current version a classifier may score on metrics other than Metric. If
	// the current log loss is above 1, the tolerance for it is a fraction of that loss. If Margin or GroupMargin is
	// negative, the decline that it allows is added to the tolerance.
	Tolerance *float64 `json:"tolerance,omitempty"`
}

// Measured holds the test results that a promotion [Gate] judged: the metrics of the new and current versions, the
// thresholds and the test files.
type Measured struct {
	Metric  evaluate.Metric `json:"metric"`
	Gate    Gate            `json:"gate"`
	Files   []evaluate.File `json:"files"`
	Figures []Figure        `json:"figures"`          // for all rows, then for each group
	Others  []Figure        `json:"others,omitempty"` // the same for a classifier's other metrics, where they are defined
}

// A Figure is one test result of a promotion: the values of one metric for the new and the current model version,
// on one group of test rows.
type Figure struct {
	Metric evaluate.Metric `json:"metric,omitempty"` // "" means Measured.Metric
	Group  string          `json:"group,omitempty"`  // "" for all rows
	Rows   int             `json:"rows"`
	New    float64         `json:"new"`
	Old    *float64        `json:"old,omitempty"` // nil if the alias is new
	Small  bool            `json:"small,omitempty"`
	Fails  string          `json:"fails,omitempty"` // the threshold that it misses, if any
}

// A criterion is a Gate's threshold for one metric.
type criterion struct {
	metric evaluate.Metric
	better float64 // 1 if higher is better, -1 if lower is better
	bound  *float64
	flag   string
}

func (g Gate) criteria() []criterion {
	return []criterion{
		{evaluate.Accuracy, 1, g.MinAccuracy, "--min-accuracy"},
		{evaluate.AUC, 1, g.MinAUC, "--min-auc"},
		{evaluate.LogLoss, -1, g.MaxLogLoss, "--max-log-loss"},
		{evaluate.RMSE, -1, g.MaxError, "--max-error"},
	}
}

// check returns an error if one of the promotion gate's thresholds is invalid.
func (g Gate) check() error {
	known := g.Metric == ""
	for _, c := range g.criteria() {
		switch known = known || c.metric == g.Metric; {
		case c.bound == nil:
		case c.better > 0 && !(*c.bound >= 0 && *c.bound <= 1):
			return fmt.Errorf("%s %v: want a fraction from 0 to 1, such as 0.97", c.flag, *c.bound)
		case !(*c.bound >= 0 && *c.bound <= math.MaxFloat64):
			return fmt.Errorf("%s %v: want a non-negative number", c.flag, *c.bound)
		}
	}
	switch {
	case !known:
		return fmt.Errorf("--metric %.40q: want accuracy, auc, log_loss or rmse", g.Metric)
	case !(math.Abs(g.Margin)+math.Abs(g.GroupMargin) <= math.MaxFloat64):
		return errors.New("--margin and --group-margin must be finite numbers")
	case g.Tolerance != nil && !(*g.Tolerance >= 0 && *g.Tolerance <= math.MaxFloat64):
		return fmt.Errorf("--tolerance %v: want a non-negative number", *g.Tolerance)
	case g.MinGroup < 0:
		return fmt.Errorf("--min-group %d: want a number of rows", g.MinGroup)
	}
	return nil
}

// applies returns an error if the gate uses a metric that cannot be computed on the whole test set, such as
// accuracy for a regression. fresh and old are the scores of the new and current versions.
func (g Gate) applies(fresh evaluate.Scores, old *evaluate.Scores, all evaluate.Group) error {
	switch {
	case fresh.Metric == evaluate.RMSE && g.MinAccuracy != nil:
		return errors.New("the model is a regression, which has no accuracy: use --max-error instead of --min-accuracy")
	case fresh.Metric == evaluate.RMSE && g.Tolerance != nil:
		return errors.New("the model is a regression, and --tolerance is for classifiers: use --margin")
	case fresh.Metric == evaluate.Accuracy && g.MaxError != nil:
		return errors.New("the model is a classifier: use --min-accuracy instead of --max-error")
	case old != nil && (old.Metric != fresh.Metric || len(old.Rows) != len(fresh.Rows)):
		return fmt.Errorf("the new version is scored by %s on %d rows, but the current version by %s on %d: promote to another alias",
			fresh.Metric, len(fresh.Rows), old.Metric, len(old.Rows))
	}
	for _, c := range g.criteria() {
		main, flag := c.metric == cmp.Or(g.Metric, fresh.Metric), c.flag
		if main {
			flag = "--metric"
		}
		switch {
		case main && c.better > 0 && max(math.Abs(g.Margin), math.Abs(g.GroupMargin)) > 1:
			return fmt.Errorf("a margin of %s is a fraction from -1 to 1: 0.01 is one point", c.metric)
		case !main && c.bound == nil:
		case c.metric == evaluate.AUC && math.IsNaN(fresh.By(c.metric, all)) && !math.IsNaN(fresh.By(evaluate.LogLoss, all)):
			return fmt.Errorf("%s: all test rows have the same class, so there is no AUC: add rows of other classes", flag)
		case math.IsNaN(fresh.By(c.metric, all)):
			return fmt.Errorf("%s: the model's predictions have no %s: judge it by %s", flag, c.metric, fresh.Metric)
		case main && old != nil && math.IsNaN(old.By(c.metric, all)):
			return fmt.Errorf("%s: the current version's predictions have no %s: judge by %s", flag, c.metric, fresh.Metric)
		}
	}
	return nil
}

// rounding is the allowance for floating-point error when metrics are compared, so that 0.98 counts as better than
// 0.97 by a margin of 0.01.
const rounding = 1e-12

// judge compares a new version's scores with the thresholds, and with the old version's scores if there are any.
// groups[0] must contain all rows.
func (g Gate) judge(fresh evaluate.Scores, old *evaluate.Scores, groups []evaluate.Group) (*Measured, error) {
	if err := g.applies(fresh, old, groups[0]); err != nil {
		return nil, err
	}
	m := &Measured{Metric: cmp.Or(g.Metric, fresh.Metric), Gate: g}
	for _, c := range g.criteria() {
		for _, group := range groups {
			f := Figure{Group: group.Name, Rows: len(group.Rows), New: fresh.By(c.metric, group)}
			if math.IsNaN(f.New) {
				continue
			}
			if old != nil {
				if was := old.By(c.metric, group); !math.IsNaN(was) {
					f.Old = &was
				}
			}
			if f.Small = group.Name != "" && f.Rows < g.MinGroup; !f.Small {
				f.Fails = g.fails(c, f, c.metric == m.Metric)
			}
			if c.metric == m.Metric {
				m.Figures = append(m.Figures, f)
			} else {
				f.Metric = c.metric
				m.Others = append(m.Others, f)
			}
		}
	}
	return m, nil
}

// fails returns a description of the threshold that the test result f misses, or "" if f passes. If main is set,
// f's metric must improve by the gate's margin. Any other metric only has to stay within the gate's tolerance.
func (g Gate) fails(c criterion, f Figure, main bool) string {
	if c.bound != nil && c.better*(f.New-*c.bound) < -rounding {
		return fmt.Sprintf("misses %s %v", c.flag, *c.bound)
	}
	if f.Old == nil {
		return ""
	}
	gain, margin, tolerance := c.better*(f.New-*f.Old), g.Margin, *cmp.Or(g.Tolerance, new(DefaultTolerance))
	if f.Group != "" {
		margin = g.GroupMargin
	}
	switch {
	case main && gain < margin-rounding:
		return fmt.Sprintf("is not better by the margin %v", margin)
	// A margin that accepts any accuracy also disables the other comparisons.
	case margin <= -1 && (g.Metric == "" || g.Metric == evaluate.Accuracy):
	case !main && gain < (min(margin, 0)-tolerance)*max(*f.Old, 1)-rounding:
		return fmt.Sprintf("is worse by more than --tolerance %v", tolerance)
	}
	return ""
}

// Number formats a metric value for display.
func Number(x float64) string { return strconv.FormatFloat(x, 'g', 5, 64) }

// gateError returns an ErrGate that describes the first test result in r that misses a threshold, or nil if all
// pass.
func (r *Record) gateError() error {
	failed := slices.DeleteFunc(slices.Concat(r.Measured.Figures, r.Measured.Others), func(f Figure) bool { return f.Fails == "" })
	if len(failed) == 0 {
		return nil
	}
	first, groups := failed[0], make(map[string]bool)
	for _, f := range failed {
		groups[f.Group] = true
	}
	text := fmt.Sprintf("%s %s", cmp.Or(first.Metric, r.Measured.Metric), Number(first.New))
	if first.Old != nil {
		text += fmt.Sprintf(", against %s of %s's version %d,", Number(*first.Old), r.Alias, r.From.Version)
	}
	if first.Group != "" {
		text = fmt.Sprintf("in the %d rows of %q, %s", first.Rows, first.Group, text)
	}
	text += " " + first.Fails
	if len(groups) > 1 {
		text += fmt.Sprintf("; other failing groups: %d", len(groups)-1)
	}
	return fmt.Errorf("version %d %w: %s", r.To.Version, ErrGate, text)
}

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

// ErrGate is in the error about a version that is not good enough, or that followers would refuse.
var ErrGate = errors.New("does not pass")

// DefaultTolerance is the Tolerance of a Gate that has none.
const DefaultTolerance = 0.01

// Gate is what a version must reach, on all rows and in each group.
type Gate struct {
	MinAccuracy *float64 `json:"min_accuracy,omitempty"` // of a classifier
	MaxError    *float64 `json:"max_error,omitempty"`    // of a regression
	Margin      float64  `json:"margin"`                 // by which it beats the present version; below 0 it may be worse
	GroupMargin float64  `json:"group_margin"`           // the same, in each group
	MinGroup    int      `json:"min_group"`              // a group with fewer rows is shown, and decides nothing; such a test set is refused

	MinAUC     *float64 `json:"min_auc,omitempty"`
	MaxLogLoss *float64 `json:"max_log_loss,omitempty"`
	// Metric is the one that the margins apply to. If empty, it is accuracy or RMSE.
	Metric evaluate.Metric `json:"metric,omitempty"`
	// Tolerance is how much worse than the present version's a classifier's other metrics may be. For a log
	// loss above 1 it is a share of that loss. A negative margin adds to it.
	Tolerance *float64 `json:"tolerance,omitempty"`
}

// Measured is what the gate has found.
type Measured struct {
	Metric  evaluate.Metric `json:"metric"`
	Gate    Gate            `json:"gate"`
	Files   []evaluate.File `json:"files"`
	Figures []Figure        `json:"figures"`          // of all rows, then of each group
	Others  []Figure        `json:"others,omitempty"` // the same for a classifier's other metrics, where they are defined
}

// Figure is a metric of both versions on some rows.
type Figure struct {
	Metric evaluate.Metric `json:"metric,omitempty"` // "" for that of Measured
	Group  string          `json:"group,omitempty"`  // "" for all rows
	Rows   int             `json:"rows"`
	New    float64         `json:"new"`
	Old    *float64        `json:"old,omitempty"` // nil where the alias is new
	Small  bool            `json:"small,omitempty"`
	Fails  string          `json:"fails,omitempty"` // which bound it misses
}

// criterion is how a Gate judges by one metric.
type criterion struct {
	metric evaluate.Metric
	better float64 // 1 for a share, of which more is better; -1 for a loss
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

// check refuses bounds that are none.
func (g Gate) check() error {
	known := g.Metric == ""
	for _, c := range g.criteria() {
		switch known = known || c.metric == g.Metric; {
		case c.bound == nil:
		case c.better > 0 && !(*c.bound >= 0 && *c.bound <= 1):
			return fmt.Errorf("%s %v: want a share from 0 to 1, such as 0.97", c.flag, *c.bound)
		case !(*c.bound >= 0 && *c.bound <= math.MaxFloat64):
			return fmt.Errorf("%s %v: want a number from 0", c.flag, *c.bound)
		}
	}
	switch {
	case !known:
		return fmt.Errorf("--metric %.40q: want accuracy, auc, log_loss or rmse", g.Metric)
	case !(math.Abs(g.Margin)+math.Abs(g.GroupMargin) <= math.MaxFloat64):
		return errors.New("--margin and --group-margin must be finite numbers")
	case g.Tolerance != nil && !(*g.Tolerance >= 0 && *g.Tolerance <= math.MaxFloat64):
		return fmt.Errorf("--tolerance %v: want a number from 0", *g.Tolerance)
	case g.MinGroup < 0:
		return fmt.Errorf("--min-group %d: want a number of rows", g.MinGroup)
	}
	return nil
}

// applies refuses flags that ask for a metric which the versions don't have on all rows.
func (g Gate) applies(fresh evaluate.Scores, old *evaluate.Scores, all evaluate.Group) error {
	switch {
	case fresh.Metric == evaluate.RMSE && g.MinAccuracy != nil:
		return errors.New("the model answers one number, which has no accuracy: give --max-error in place of --min-accuracy")
	case fresh.Metric == evaluate.RMSE && g.Tolerance != nil:
		return errors.New("the model answers one number, and --tolerance is for classifiers: give --margin")
	case fresh.Metric == evaluate.Accuracy && g.MaxError != nil:
		return errors.New("the model answers classes: give --min-accuracy in place of --max-error")
	case old != nil && (old.Metric != fresh.Metric || len(old.Rows) != len(fresh.Rows)):
		return fmt.Errorf("the new version has the %s of %d rows, and the present one the %s of %d: promote to another alias", fresh.Metric, len(fresh.Rows), old.Metric, len(old.Rows))
	}
	for _, c := range g.criteria() {
		main, flag := c.metric == cmp.Or(g.Metric, fresh.Metric), c.flag
		if main {
			flag = "--metric"
		}
		switch {
		case main && c.better > 0 && max(math.Abs(g.Margin), math.Abs(g.GroupMargin)) > 1:
			return fmt.Errorf("a margin of %s is a share from -1 to 1: 0.01 is one point", c.metric)
		case !main && c.bound == nil:
		case c.metric == evaluate.AUC && math.IsNaN(fresh.By(c.metric, all)) && !math.IsNaN(fresh.By(evaluate.LogLoss, all)):
			return fmt.Errorf("%s: all rows of the test have one class, so there is no AUC: add rows of the others", flag)
		case math.IsNaN(fresh.By(c.metric, all)):
			return fmt.Errorf("%s: the model's answers have no %s: judge it by %s", flag, c.metric, fresh.Metric)
		case main && old != nil && math.IsNaN(old.By(c.metric, all)):
			return fmt.Errorf("%s: the present version's answers have no %s: judge by %s", flag, c.metric, fresh.Metric)
		}
	}
	return nil
}

// rounding is how much a figure may lack, so that 0.98 beats 0.97 by 0.01.
const rounding = 1e-12

// judge compares the scores of a new version with the bounds, and with those of the old one if there is one.
// The first group is that of all rows.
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

// fails says which bound a figure misses, if any. main is whether the margins apply to its metric.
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
	case margin <= -1 && (g.Metric == "" || g.Metric == evaluate.Accuracy): // any accuracy passes: this overrides the comparison
	case !main && gain < (min(margin, 0)-tolerance)*max(*f.Old, 1)-rounding:
		return fmt.Sprintf("is worse by more than --tolerance %v", tolerance)
	}
	return ""
}

// Number spells a figure of a metric for people.
func Number(x float64) string { return strconv.FormatFloat(x, 'g', 5, 64) }

// verdict is an ErrGate with the first figures that fail, or nil.
func (r *Record) verdict() error {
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
		text += fmt.Sprintf("; groups that fail too: %d", len(groups)-1)
	}
	return fmt.Errorf("version %d %w: %s", r.To.Version, ErrGate, text)
}

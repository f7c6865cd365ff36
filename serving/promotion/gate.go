package promotion

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/serving/evaluate"
)

// ErrGate is in the error about a version that is not good enough.
var ErrGate = errors.New("does not pass")

// Gate is what a version must reach, on all rows and in each group.
type Gate struct {
	MinAccuracy *float64 `json:"min_accuracy,omitempty"` // of a classifier
	MaxError    *float64 `json:"max_error,omitempty"`    // of a regression
	Margin      float64  `json:"margin"`                 // by which it beats the present version; below 0 it may be worse
	GroupMargin float64  `json:"group_margin"`           // the same, in each group
	MinGroup    int      `json:"min_group"`              // a group with fewer rows is shown, and decides nothing; such a test set is refused
}

// Measured is what the gate has found.
type Measured struct {
	Metric  evaluate.Metric `json:"metric"`
	Gate    Gate            `json:"gate"`
	Files   []evaluate.File `json:"files"`
	Figures []Figure        `json:"figures"` // of all rows, then of each group
}

// Figure is the metric of both versions on some rows.
type Figure struct {
	Group string   `json:"group,omitempty"` // "" for all rows
	Rows  int      `json:"rows"`
	New   float64  `json:"new"`
	Old   *float64 `json:"old,omitempty"` // nil where the alias is new
	Small bool     `json:"small,omitempty"`
	Fails string   `json:"fails,omitempty"` // which bound it misses
}

// check refuses bounds that are none.
func (g Gate) check() error {
	switch {
	case g.MinAccuracy != nil && !(*g.MinAccuracy >= 0 && *g.MinAccuracy <= 1):
		return fmt.Errorf("--min-accuracy %v: want a share from 0 to 1, such as 0.97", *g.MinAccuracy)
	case g.MaxError != nil && !(*g.MaxError >= 0 && *g.MaxError <= math.MaxFloat64):
		return fmt.Errorf("--max-error %v: want a number from 0", *g.MaxError)
	case !(math.Abs(g.Margin)+math.Abs(g.GroupMargin) <= math.MaxFloat64):
		return errors.New("--margin and --group-margin must be finite numbers")
	case g.MinGroup < 0:
		return fmt.Errorf("--min-group %d: want a number of rows", g.MinGroup)
	}
	return nil
}

// rounding is how much a figure may lack, so that 0.98 beats 0.97 by 0.01.
const rounding = 1e-12

// judge compares the scores of a new version with the bounds, and with those of the old one if there is one.
func (g Gate) judge(fresh evaluate.Scores, old *evaluate.Scores, groups []evaluate.Group) (*Measured, error) {
	better, bound, flag := 1.0, g.MinAccuracy, "--min-accuracy"
	if fresh.Metric == evaluate.RMSE {
		better, bound, flag = -1, g.MaxError, "--max-error"
	}
	switch {
	case fresh.Metric == evaluate.RMSE && g.MinAccuracy != nil:
		return nil, errors.New("the model answers one number, which has no accuracy: give --max-error in place of --min-accuracy")
	case fresh.Metric == evaluate.Accuracy && g.MaxError != nil:
		return nil, errors.New("the model answers classes: give --min-accuracy in place of --max-error")
	case fresh.Metric == evaluate.Accuracy && max(math.Abs(g.Margin), math.Abs(g.GroupMargin)) > 1:
		return nil, errors.New("a margin of accuracy is a share from -1 to 1: 0.01 is one point")
	case old != nil && (old.Metric != fresh.Metric || len(old.Rows) != len(fresh.Rows)):
		return nil, fmt.Errorf("the new version has the %s of %d rows, and the present one the %s of %d: promote to another alias", fresh.Metric, len(fresh.Rows), old.Metric, len(old.Rows))
	}
	m := &Measured{Metric: fresh.Metric, Gate: g}
	for _, group := range groups {
		f, margin := Figure{Group: group.Name, Rows: len(group.Rows), New: fresh.Of(group)}, g.Margin
		if group.Name != "" {
			f.Small, margin = f.Rows < g.MinGroup, g.GroupMargin
		}
		if old != nil {
			f.Old = new(old.Of(group))
		}
		switch {
		case f.Small:
		case bound != nil && better*(f.New-*bound) < -rounding:
			f.Fails = fmt.Sprintf("misses %s %v", flag, *bound)
		case old != nil && better*(f.New-*f.Old) < margin-rounding:
			f.Fails = fmt.Sprintf("is not better by the margin %v", margin)
		}
		m.Figures = append(m.Figures, f)
	}
	return m, nil
}

// Number spells a figure of a metric for people.
func Number(x float64) string { return strconv.FormatFloat(x, 'g', 5, 64) }

// verdict is an ErrGate with the first figures that fail, or nil.
func (r *Record) verdict() error {
	var first *Figure
	more := 0
	for i, f := range r.Measured.Figures {
		if f.Fails != "" {
			first, more = cmp.Or(first, &r.Measured.Figures[i]), more+1
		}
	}
	if first == nil {
		return nil
	}
	text := fmt.Sprintf("%s %s", r.Measured.Metric, Number(first.New))
	if first.Old != nil {
		text += fmt.Sprintf(", against %s of %s's version %d,", Number(*first.Old), r.Alias, r.From.Version)
	}
	if first.Group != "" {
		text = fmt.Sprintf("in the %d rows of %q, %s", first.Rows, first.Group, text)
	}
	if text += " " + first.Fails; more > 1 {
		text += fmt.Sprintf("; groups that fail too: %d", more-1)
	}
	return fmt.Errorf("version %d %w: %s", r.To.Version, ErrGate, text)
}

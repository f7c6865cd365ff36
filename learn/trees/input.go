package trees

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/exact"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// objectiveFor returns the name of the loss function to train with: o.Objective or, if that is empty, the default
// for the table's target. It returns an error if the options do not suit the table.
func objectiveFor(t *table.Table, o Options) (string, error) {
	target, ok := t.Target()
	if !ok {
		return "", errors.New("the table has no target: name the column that trees should predict")
	}
	name, classes := o.Objective, target.Categories != nil
	switch {
	case name != "":
	case t.Groups() > 0 && !classes:
		name = Rank
	case len(target.Categories) > 2:
		name = Softmax
	case classes:
		name = Logistic
	default:
		name = Squared
	}
	switch wanted := name == Logistic || name == Softmax; {
	case t.Rows() == 0:
		return "", errors.New("there are no training rows: hold out fewer")
	case classes && !wanted:
		return "", fmt.Errorf("the objective %s needs numbers, and target %q was read as classes: read it as numbers, or choose %s", name, target.Name, Softmax)
	case wanted && !classes:
		return "", fmt.Errorf("the objective %s needs classes, and target %q was read as numbers: read it as classes, or choose %s", name, target.Name, Squared)
	case classes && len(target.Categories) < 2:
		return "", oneClass(target, 0)
	case name == Logistic && len(target.Categories) > 2:
		return "", fmt.Errorf("the objective %s needs two classes, and target %q has %d: choose %s", name, target.Name, len(target.Categories), Softmax)
	case name == Rank && t.Groups() == 0:
		return "", errors.New("the objective rank needs groups: name the column that identifies them")
	case name == Softmax && len(o.Increasing)+len(o.Decreasing) > 0:
		return "", fmt.Errorf("no column can be increasing or decreasing for all %d classes of target %q: leave that out", len(target.Categories), target.Name)
	case !slices.ContainsFunc(t.Columns(), func(c table.Column) bool { return c.Missing != t.Rows() }):
		return "", errors.New("no column but the target has a value: trees need one to split by")
	}
	if err := checkMonotone(t.Columns(), o); err != nil {
		return "", err
	}
	return name, checkValidation(t, o, name)
}

func oneClass(target table.Column, class int) error {
	return fmt.Errorf("target %q has only the class %q in the training rows: add rows of another", target.Name, target.Categories[class])
}

func checkMonotone(columns []table.Column, o Options) error {
	for _, name := range slices.Concat(o.Increasing, o.Decreasing) {
		c := slices.IndexFunc(columns, func(c table.Column) bool { return c.Name == name })
		if c < 0 {
			return fmt.Errorf("%q is set as increasing or decreasing, but is not a feature column: check its spelling", name)
		}
		if columns[c].Categories != nil {
			return fmt.Errorf("column %q holds categories, which have no order: it can't be increasing or decreasing", name)
		}
	}
	return nil
}

func checkValidation(t *table.Table, o Options, objective string) error {
	v := o.Validation
	if v == nil {
		if o.Patience > 0 {
			return fmt.Errorf("patience is %d, but there are no validation rows for early stopping: provide some", o.Patience)
		}
		return nil
	}
	same := func(a, b table.Column) bool { return a.Name == b.Name && slices.Equal(a.Categories, b.Categories) }
	want, _ := t.Target()
	switch got, ok := v.Target(); {
	case v.Rows() == 0:
		return errors.New("there are no validation rows: hold out more")
	case !slices.EqualFunc(t.Columns(), v.Columns(), same) || !ok || !slices.Equal(got.Categories, want.Categories):
		return errors.New("the validation table has different columns, categories or classes than the training table: open it like that one")
	case objective == Rank && v.Groups() == 0:
		return errors.New("the validation table has no groups: open it like the training table")
	}
	return nil
}

// checkTargets returns an error for the first row whose target is invalid for the objective. It is collective.
func (r *rows) checkTargets(t executor, objective string, of *table.Table, which string) error {
	var fits func(y float32) bool
	var remedy string
	switch objective {
	case Poisson:
		fits, remedy = func(y float32) bool { return y >= 0 }, "counts, which are not negative"
	case Rank:
		fits = func(y float32) bool { return y >= 0 && y <= bestGrade && y == float32(int(y)) }
		remedy = fmt.Sprintf("grades, which are whole numbers from 0 to %d: to predict numbers instead, choose the objective %s", bestGrade, Squared)
	default:
		return nil
	}
	first := []int64{math.MaxInt64}
	for i := 0; i < len(r.blocks) && first[0] == math.MaxInt64; i++ {
		if row := slices.IndexFunc(r.blocks[i].Target, func(y float32) bool { return !fits(y) }); row >= 0 {
			first[0] = int64(r.blocks[i].First + row)
		}
	}
	if err := t.waitIn(func() error { return t.Comm().AllReduce(kernels.Of(first), kernels.Min) }); err != nil || first[0] == math.MaxInt64 {
		return err
	}
	target, _ := of.Target()
	return worker.BadInput(fmt.Errorf("target %q, %s row %d: the objective %s needs %s", target.Name, which, of.Origin(int(first[0]))+1, objective, remedy))
}

// settle computes the objective's base score (the best constant prediction) and Huber's delta. The rows' scores
// must be 0. It is collective.
func (r *rows) settle(t executor, o *objective, target table.Column) error {
	classes := max(1, len(target.Categories))
	weights, targets, byClass := exact.New(classes), exact.New(1), make([]float64, classes)
	for i := range r.blocks {
		b, sum := &r.blocks[i].Block, 0.0
		clear(byClass)
		for row, y := range b.Target {
			w, class := weightOf(b, row), 0
			if classes > 1 {
				class = int(y)
			}
			byClass[class] += w
			sum += float64(w * float64(y))
		}
		weights.Add(0, byClass)
		targets.AddAt(0, sum)
	}
	sum, total := make([]float64, 1), 0.0
	if err := weights.Total(t, byClass); err != nil {
		return err
	}
	if err := targets.Total(t, sum); err != nil {
		return err
	}
	for _, w := range byClass {
		total += w
	}
	switch mean, only := sum[0]/total, slices.Index(byClass, total); {
	case total == 0:
		return worker.BadInput(errors.New("all training rows have the weight 0: give some a weight"))
	case classes > 1 && only >= 0:
		return worker.BadInput(oneClass(target, only))
	case o.name == Poisson && mean == 0:
		return worker.BadInput(fmt.Errorf("target %q is 0 in all training rows: add rows with a count", target.Name))
	case o.name == Poisson:
		o.base[0] = log(mean)
	case o.name == Logistic:
		o.base[0] = log(byClass[1] / byClass[0])
	case o.name == Softmax:
		for class, w := range byClass {
			o.base[class] = log(max(w/total, 1e-9))
		}
	case o.name == Quantile:
		return r.settleQuantile(t, o, total)
	case o.bulk.spread > 0:
		o.base[0] = o.bulk.median
	case o.name != Rank:
		o.base[0] = mean
	}
	if o.name != Huber || o.delta > 0 {
		return nil
	}
	spread, _, err := r.derive(t, o)
	o.delta = spread.second
	if o.bulk.spread > 0 {
		o.delta = min(o.delta, o.bulk.spread)
	}
	return err
}

// settleQuantile sets the base score of the Quantile objective to the weighted quantile of the targets. total is
// the sum of the row weights. It is collective.
func (r *rows) settleQuantile(t executor, o *objective, total float64) error {
	unit := scaleFor(total, 1<<52)
	q, err := t.quantiles([]float64{o.level}, func(add func(int, float32, int64)) {
		for i := range r.blocks {
			b := &r.blocks[i].Block
			for row, y := range b.Target {
				add(0, y, int64(weightOf(b, row)*unit))
			}
		}
	})
	if err == nil {
		o.base[0] = float64(q[0])
	}
	return err
}

// typicalWeight returns the geometric mean of the positive weights, which is robust to a few huge weights, and
// whether the rows are weighted at all. It is collective.
func (r *rows) typicalWeight(t executor) (typical float64, weighted bool, err error) {
	sums, totals := exact.New(3), make([]float64, 3)
	for i := range r.blocks {
		b := &r.blocks[i]
		var logs, rows float64
		for _, w := range b.Weight {
			if w > 0 {
				logs += log(float64(w))
				rows++
			}
		}
		sums.Add(0, []float64{logs, rows, float64(len(b.Weight))})
	}
	err = sums.Total(t, totals)
	return exp(totals[0] / max(totals[1], 1)), totals[2] > 0, err
}

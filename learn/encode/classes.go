package encode

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// BalancedWeights returns one weight per class of t's target, like scikit-learn's class_weight="balanced". With
// these weights all non-empty classes have the same total weight, and the total weight of the table is unchanged.
// It is collective.
func BalancedWeights(s *worker.Session, t *table.Table) ([]float64, error) {
	target, _ := t.Target()
	if target.Categories == nil {
		return nil, worker.BadInput(errors.New("class weights need a target of classes"))
	}
	f := &fitter{s: s, t: t}
	weights, err := f.pass("weighing the classes", len(target.Categories), 1, func(to *tally, r *row) { to.at(int(r.target))[0] += r.weight })
	if err != nil {
		return nil, err
	}
	var total, classes float64
	for _, w := range weights {
		if w > 0 {
			total += w
			classes++
		}
	}
	for class, w := range weights {
		weights[class] = 1
		if w > 0 {
			weights[class] = total / (classes * w)
		}
	}
	return weights, nil
}

// WeighClasses returns t with each row's weight multiplied by the weight of its class. weights has one element per
// category of the target. When using an Encoder, call WeighClasses on the table that Apply returns.
func WeighClasses(s *worker.Session, t *table.Table, weights []float64) (*table.Table, error) {
	target, _ := t.Target()
	if len(weights) == 0 || len(weights) != len(target.Categories) {
		return nil, worker.BadInput(fmt.Errorf("%d class weights for %d classes: give one for each", len(weights), len(target.Categories)))
	}
	if class := slices.IndexFunc(weights, func(w float64) bool { return !(w >= 0 && w <= math.MaxFloat32) }); class >= 0 {
		return nil, worker.BadInput(fmt.Errorf("class %q has the weight %v: use a finite number that is not negative", target.Categories[class], weights[class]))
	}
	weights = slices.Clone(weights)
	return t.Map(s, fmt.Sprint("class weights ", weights), t.Columns(), t.Sparse(), func(in table.Block, out *table.Block) {
		*out = in
		out.Weight = make([]float32, in.Rows)
		for i, class := range in.Target {
			w := weights[int(class)]
			if in.Weight != nil {
				w *= float64(in.Weight[i])
			}
			out.Weight[i] = float32(w)
		}
	})
}

package worker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
)

// ValidationLoss is the name of the metric for the mean loss over the validation data. If the loss ignores some
// targets, the mean is over the remaining targets, so a language model's perplexity is exp(val_loss).
const ValidationLoss = "val_loss"

// Validation makes Train evaluate the model periodically, on all ranks together. The results are part of the state,
// so a failure or a resume neither skips nor repeats a validation. The zero value disables validation.
type Validation struct {
	Data    Data
	Metrics Metrics // reported in addition to a Scorer's ValidationLoss
	Every   int     // interval in steps; 0 means after each epoch. The last step is always validated.

	// Target is the name of the input that Metrics get as their target. The default is the last input or, if the
	// model has more than two inputs, the input that fits the model's output. Set Target if several inputs fit.
	Target string

	// Maximize or Minimize names the metric that determines the best model. The default is to minimize
	// ValidationLoss.
	Maximize, Minimize string
	// KeepBest keeps the weights of the best validation. After the loop, Evaluate, Save and Trained use them.
	KeepBest bool
	// Patience stops training after this many consecutive validations without improvement. 0 disables early
	// stopping.
	Patience int
	Plateau  Plateau
}

// Plateau multiplies the learning rate by Factor after every Patience consecutive validations without improvement.
// The zero value disables it.
type Plateau struct {
	Patience int
	Factor   float64 // 0 means 0.1
}

// names validates v and returns the metric names in the order of their values.
func (v *Validation) names(hasLoss bool) ([]string, error) {
	names := slices.Sorted(maps.Keys(v.Metrics))
	for _, name := range names {
		if err := checkValueName(name); err != nil {
			return nil, err
		}
		if v.Metrics[name] == nil {
			return nil, fmt.Errorf("metric %q is nil: give it a function, such as worker.Accuracy", name)
		}
	}
	if hasLoss {
		names = append([]string{ValidationLoss}, names...)
	}
	switch {
	case v.Data == nil || v.Data.Len() == 0:
		return nil, errors.New("it has no samples: set its Data")
	case len(names) == 0 || len(names) > mostValues:
		return nil, fmt.Errorf("it has %d metrics: want 1 to %d", len(names), mostValues)
	case hasLoss && v.Metrics[ValidationLoss] != nil:
		return nil, fmt.Errorf("%s is named twice, as it is the model's loss: give the metric another name", ValidationLoss)
	case min(v.Every, v.Patience, v.Plateau.Patience) < 0:
		return nil, errors.New("a number of steps or validations is negative: want 0 or more")
	case !(v.Plateau.Factor >= 0 && v.Plateau.Factor < 1) || v.Plateau.Factor > 0 && v.Plateau.Patience == 0:
		return nil, fmt.Errorf("its Plateau is %+v: want a Patience from 1, and a Factor between 0 and 1", v.Plateau)
	case v.Maximize != "" && v.Minimize != "":
		return nil, errors.New("it has both Maximize and Minimize: choose one")
	case v.compares() && !slices.Contains(names, v.goal()):
		return nil, fmt.Errorf("there is no metric %q: set Maximize or Minimize to one of %s", v.goal(), strings.Join(names, ", "))
	}
	return names, nil
}

func (v *Validation) goal() string { return cmp.Or(v.Maximize, v.Minimize, ValidationLoss) }

// compares reports whether any setting depends on which model is best.
func (v *Validation) compares() bool {
	return v.KeepBest || v.Patience != 0 || v.Plateau != Plateau{} || v.Maximize+v.Minimize != ""
}

// used reports whether v is not the zero value.
func (v *Validation) used() bool {
	return v.Data != nil || v.Metrics != nil || v.Every != 0 || v.Target != "" || v.compares()
}

// A record holds a job's validation results: the last and the best metric values, and their steps. Its slices are
// tensors of the state, so they are synchronized and saved with it.
type record struct {
	*Validation
	names      []string
	counts     []int64
	last, best []float64 // by name
	since      int64     // the step after which training switched data, which resets patience
	target     *int      // index of the input that metrics get as their target; nil until it is chosen
}

// Indices into record.counts. Steps count from 1, and 0 means none.
const (
	dueStep = iota
	doneStep
	bestStep
	sinceBest // number of validations since the best one
	reductions
	recordCounts
)

// improves reports whether the results of a validation are the best so far. A NaN result never is.
func (r *record) improves(values []float64) bool {
	at := slices.Index(r.names, r.goal())
	if at < 0 {
		return false
	}
	gain := r.best[at] - values[at]
	if r.Maximize != "" {
		gain = -gain
	}
	return gain > 0 || r.counts[bestStep] == 0 && !math.IsNaN(gain)
}

// absorb records the results of the pending validation, and reports whether they are the best so far.
func (r *record) absorb(values []float64) (better bool) {
	c := r.counts
	if c[doneStep] <= r.since {
		c[sinceBest] = 0
	}
	c[doneStep] = c[dueStep]
	copy(r.last, values)
	if !slices.Contains(r.names, r.goal()) {
		return false
	}
	if r.improves(values) {
		c[bestStep], c[sinceBest] = c[doneStep], 0
		copy(r.best, values)
		return true
	}
	c[sinceBest]++
	if every := int64(r.Plateau.Patience); every > 0 && c[sinceBest]%every == 0 {
		c[reductions]++
	}
	return false
}

// peak describes the best validation for log messages.
func (r *record) peak() string {
	if r.counts[bestStep] == 0 {
		return r.goal() + " was always NaN, so no model is best"
	}
	return fmt.Sprintf("%s was best after step %d", r.goal(), r.counts[bestStep])
}

// pending reports whether a validation is due and not done. It returns false for a nil record.
func (r *record) pending() bool { return r != nil && r.counts[doneStep] < r.counts[dueStep] }

// stoppedEarly reports whether training has stopped early.
func (r *record) stoppedEarly() bool {
	return r != nil && r.Patience > 0 && r.counts[doneStep] > r.since && r.counts[sinceBest] >= int64(r.Patience)
}

// factor returns the learning rate multiplier that results from plateaus.
func (r *record) factor() float64 {
	if r == nil {
		return 1
	}
	return math.Pow(cmp.Or(r.Plateau.Factor, 0.1), float64(r.counts[reductions]))
}

// prepareValidation creates the validation record and returns its tensors.
func (st *State) prepareValidation() ([]Tensor, error) {
	if !st.Validation.used() {
		return nil, nil
	}
	_, hasLoss := st.Model.(Scorer)
	names, err := st.Validation.names(hasLoss)
	if err != nil {
		return nil, BadInput(fmt.Errorf("worker.Validation: %w", err))
	}
	r := &record{
		Validation: &st.Validation, names: names, counts: make([]int64, recordCounts),
		last: make([]float64, len(names)), best: make([]float64, len(names)),
	}
	st.record = r
	// The tensor names encode the metrics and the goal, so that a checkpoint cannot be resumed with different ones.
	tensors := []Tensor{{Name: "validation.by." + r.goal(), Shape: []int{recordCounts}, Data: kernels.Of(r.counts)}}
	for i, name := range names {
		tensors = append(tensors,
			Tensor{Name: "validation.last." + name, Shape: []int{1}, Data: kernels.Of(r.last[i : i+1])},
			Tensor{Name: "validation.best." + name, Shape: []int{1}, Data: kernels.Of(r.best[i : i+1])})
	}
	return tensors, nil
}

// Validated returns the metrics of the last validation. If Evaluate uses the best weights, it returns the metrics
// of those weights instead. The map is empty before the first validation.
func (s *Session) Validated() map[string]float64 {
	if s.replay != nil {
		return s.replay.validated()
	}
	r, named := s.st.record, map[string]float64{}
	if r == nil || r.counts[doneStep] == 0 {
		return named
	}
	values := r.last
	if s.usesBest() {
		values = r.best
	}
	for i, name := range r.names {
		named[name] = values[i]
	}
	return named
}

// scheduleValidation records whether a validation is due after the step just applied.
func (s *Session) scheduleValidation() {
	r, done := s.st.record, s.st.step
	if r == nil {
		return
	}
	_, used, _ := s.shares.Find(s.st.position, done, s.replicas())
	if r.Every == 0 && used == 0 || r.Every > 0 && done%r.Every == 0 || done == s.shares.Total(s.st.position, s.replicas()) {
		r.counts[dueStep] = int64(done)
	}
}

// validate runs the pending validation. It is collective.
func (e *evaluator) validate() error {
	r := e.st.record
	_, hasLoss := e.st.Model.(Scorer)
	values, err := e.computeMeans(evalPass{
		samples: r.Data.Len(), read: r.Data.Row, weights: e.st.evaluated(), losses: hasLoss, values: len(r.names), target: r.target,
		targetsOnly: r.Target == "" && r.Metrics.onlyAccuracy(),
		add: func(sums weightedSums, of scored) {
			for i, name := range r.names {
				if hasLoss && i == 0 {
					sums.add(i, of.loss, of.weight)
				} else {
					metric := r.Metrics[name]
					sums.add(i, metric(of.output, of.target), metric.weight(of.output, of.target))
				}
			}
		},
	})
	if err != nil {
		return fmt.Errorf("validating: %w", err)
	}
	for i, name := range r.names {
		e.reporter.addMetric(name, values[i])
	}
	return e.recordValidation(values)
}

// recordValidation records the metric values of a validation. It keeps the weights if they are the best so far, and
// logs an early stop or a reduced learning rate.
func (e *evaluator) recordValidation(values []float64) error {
	st, r := e.st, e.st.record
	factor := r.factor()
	// Shared weights are kept first, so that a new best result is never recorded without them.
	if st.host != nil && r.KeepBest && r.improves(values) {
		if err := st.host.KeepBest(st.evaluated()); err != nil {
			return err
		}
	}
	r.absorb(values)
	e.reporter.logValidation(factor)
	return cmp.Or(st.keepIfBest(), st.host.Interrupted())
}

// logValidation logs an early stop or a learning rate reduction, if the last validation caused one. The argument
// before is the learning rate multiplier from before that validation.
func (r *reporter) logValidation(before float64) {
	record := r.st.record
	switch {
	case record.stoppedEarly():
		r.log("stopping early after step %d: %s", r.st.step, record.peak())
	case record.factor() != before:
		r.log("%s: the learning rate falls to %.3g of the schedule's", record.peak(), record.factor())
	}
}

// resumeValidation runs a validation that a failure or a stop interrupted before any rank had its results. It is
// collective.
func (s *Session) resumeValidation() error {
	if !s.st.record.pending() {
		return nil
	}
	if err := s.evaluator.validate(); err != nil {
		return err
	}
	if s.stepper != nil {
		s.reporter.queue(s.stepReport(Step{Number: s.st.step - 1, Epoch: s.st.after.epoch, Weight: s.st.after.weight}, s.st.after.loss, false), &s.stepper.timings)
	}
	return nil
}

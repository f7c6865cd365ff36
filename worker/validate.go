package worker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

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
func (s *Session) validate() error {
	r := s.st.record
	_, hasLoss := s.st.Model.(Scorer)
	values, err := s.means(evalPass{
		samples: r.Data.Len(), read: r.Data.Row, weights: s.st.averaged(), losses: hasLoss, values: len(r.names), target: r.target,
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
		s.note(name, values[i])
	}
	return s.conclude(values)
}

// conclude records the metric values of a validation. It keeps the weights if they are the best so far, and logs an
// early stop or a reduced learning rate.
func (s *Session) conclude(values []float64) error {
	r := s.st.record
	before := r.factor()
	if err := s.st.host.keepBest(s.st, values); err != nil {
		return err
	}
	if r.absorb(values) && r.KeepBest {
		return cmp.Or(s.st.keepBest(), s.st.host.broken())
	}
	switch {
	case r.stoppedEarly():
		s.Log("stopping early after step %d: %s", s.st.step, r.peak())
	case r.factor() != before:
		s.Log("%s: the learning rate falls to %.3g of the schedule's", r.peak(), r.factor())
	}
	return nil
}

// resumeValidation completes a validation that a failure or a stop interrupted. If only some ranks received its
// results, the others copy them. It is collective.
func (s *Session) resumeValidation() error {
	r := s.st.record
	if r == nil {
		return nil
	}
	knows := []int64{int64(s.rank)}
	if r.pending() {
		knows[0] = -1
	}
	s.Waiting(true)
	defer s.Waiting(false)
	if err := s.comm.AllReduce(kernels.Of(knows), kernels.Max); err != nil {
		return err
	}
	if knows[0] < 0 {
		if err := s.validate(); err != nil {
			return err
		}
		s.report(Step{Number: s.st.step - 1, Epoch: s.st.after.epoch, Weight: s.st.after.weight}, s.st.after.loss, false)
		return nil
	}
	values := slices.Clone(r.last)
	if err := s.comm.Broadcast(kernels.Of(values), int(knows[0])); err != nil || !r.pending() {
		return err
	}
	return s.conclude(values)
}

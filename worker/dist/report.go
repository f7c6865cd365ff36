package dist

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
)

// Loss reports this rank's loss for the progress line and the metrics, and returns the mean over all ranks.
// Call it in the loop, on all ranks. The loss is a float32, a float64, or a G.Value or *G.Node of one element.
//
// In a trial pass (see Batch.Discarded), or in a pass that was interrupted by the loss of a rank, Loss returns this
// rank's own loss.
func (j *Job) Loss(loss any) float64 {
	if j.loop == nil {
		j.refuse("job.Loss was called outside a loop over job.Batches: use job.Report there")
	}
	value, ok := scalarValue(loss)
	if !ok {
		j.refuse("job.Loss got a %T that is not a scalar: pass the mean loss, after the machine has run", loss)
	}
	l := j.loop
	if l.pass.trial {
		return value
	}
	l.do(func(s session) error {
		if _, err := l.meet(s, signal{call: callLoss}); err != nil {
			return err
		}
		own, weight := value, 1.0
		if l.pass.padding {
			own, weight = 0, 0
		}
		mean, err := s.Mean(own, weight)
		if err == nil {
			value, l.pass.outcome.Loss, l.pass.outcome.Weight = mean, mean, 1
		}
		return err
	})
	return value
}

// scalarValue converts an argument of Loss to float64.
func scalarValue(x any) (float64, bool) {
	switch x := x.(type) {
	case float32:
		return float64(x), true
	case float64:
		return x, true
	case *G.Node:
		if x != nil {
			return scalarValue(x.Value())
		}
	case G.Value:
		narrow, wide := inside.Floats(x)
		if len(narrow) == 1 {
			return float64(narrow[0]), true
		}
		if len(wide) == 1 {
			return wide[0], true
		}
	}
	return 0, false
}

// Report records a value in the job's metrics, at the current step or, after a loop, at the last step. Only rank
// 0's values are recorded.
func (j *Job) Report(name string, value float64) {
	switch {
	case j.closed:
		panic("dist: job.Report was called after job.Close")
	case j.loop != nil && (j.loop.pass.trial || j.loop.pass.broken), j.Replaying():
		return
	}
	j.link.read(func(s session) { s.Report(name, value) })
}

// note queues a message for the job's log, ignoring duplicates. Rank 0 prints it when the next loop over Batches
// starts.
func (j *Job) note(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(j.notes, line) {
		j.notes = append(j.notes, line)
	}
}

// printNotes prints the lines that note has queued since the last call.
func (j *Job) printNotes(s session) {
	for _, line := range j.notes[j.printed:] {
		s.Log("%s", line)
	}
	j.printed = len(j.notes)
}

package dist

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// metric is a call of Job.Report.
type metric struct {
	Name string
	Bits uint64 // of the value, because JSON has no NaN
}

// Report records a value in the job's metrics, at the current step or, after a loop, at the last step. Only rank
// 0's values are recorded.
func (j *Job) Report(name string, value float64) {
	if j.closed {
		panic("dist: job.Report was called after job.Close")
	}
	j.join()
	if j.rank != 0 || j.replaying() {
		return
	}
	j.link.read(func(s session) {
		if s.Rank() == 0 {
			s.Report(name, value)
		} else {
			j.metrics = append(j.metrics, metric{name, math.Float64bits(value)})
		}
	})
}

// forwardMetrics sends the metrics of the program's rank 0 to the session's rank 0, which is another process once
// rank 0 has been replaced. It is collective.
func (j *Job) forwardMetrics(s session) error {
	metrics, err := transfer.Value(s.comm, 0, j.metrics)
	if err != nil {
		return err
	}
	for _, m := range metrics {
		s.Report(m.Name, math.Float64frombits(m.Bits))
	}
	j.metrics = nil
	return nil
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

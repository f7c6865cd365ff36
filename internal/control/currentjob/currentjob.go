// Package currentjob describes the training job of this process to code that has no session, such as export.Save.
package currentjob

import (
	"os"
	"sync/atomic"

	"github.com/gorun-ml/gorun/internal/control"
)

// Status is the state of a job at one point of its program. It is zero for a process that belongs to no job.
type Status struct {
	Provenance map[string]string // see worker.Session.Provenance; must not be modified
	Benchmark  bool              // the job is only timed
	Replaying  bool              // the process repeats code that the job has already run, with newer weights
}

// source is a package variable because a process belongs to one job, and export.Save has no argument that names it.
var source atomic.Pointer[func() Status]

// Register makes status the source of [Describe], in place of any earlier one. It is called on the goroutines that
// call Describe. A nil function removes the source.
func Register(status func() Status) { source.Store(&status) }

// Describe returns the job's current status.
func Describe() Status {
	var s Status
	if status := source.Load(); status != nil && *status != nil {
		s = (*status)()
	}
	s.Benchmark = s.Benchmark || InBenchmark()
	return s
}

// InBenchmark reports whether gorun bench scaling started this process. The process need not have joined the job.
func InBenchmark() bool { return os.Getenv(control.BenchmarkVariable) == "true" }

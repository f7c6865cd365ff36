package dist

import (
	"sync"

	"github.com/gorun-ml/gorun/internal/control/currentjob"
)

// registerForExport makes j the job that export.Save consults in this process.
func (j *Job) registerForExport() {
	var mu sync.Mutex // several goroutines may save models
	currentjob.Register(func() currentjob.Status {
		mu.Lock()
		defer mu.Unlock()
		return j.exportStatus()
	})
}

// exportStatus describes the job for export.Save. It never joins the job, which would wait for the other ranks.
func (j *Job) exportStatus() (status currentjob.Status) {
	if j.closed || !j.link.joined {
		return status
	}
	var reader sync.WaitGroup
	reader.Go(func() { // link.read ends its goroutine if the job ends in the meantime
		j.link.read(func(s session) { status.Provenance, status.Benchmark = s.Provenance(), s.Benchmark() })
		status.Replaying = j.Replaying()
	})
	reader.Wait()
	return status
}

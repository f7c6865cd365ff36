package dist

import (
	"sync"

	"github.com/gorun-ml/gorun/internal/control/currentjob"
)

// exportCache holds the last result of Job.exportStatus, which remains valid once the job has ended.
type exportCache struct {
	mu     sync.Mutex
	status currentjob.Status
}

// exportStatus describes the job for export.Save. It may be called from any goroutine. It never joins the job, which
// would wait for the other ranks.
func (j *Job) exportStatus() currentjob.Status {
	e := &j.export
	e.mu.Lock()
	defer e.mu.Unlock()
	if j.link.joined.Load() {
		_, _ = j.link.try(func(s session) error {
			e.status = currentjob.Status{Provenance: s.Provenance(), Benchmark: s.Benchmark(), Replaying: j.behind.Load()}
			return nil
		})
	}
	return e.status
}

package launcher

import "github.com/gorun-ml/gorun/launcher/membership"

// Alone returns a usage error if this binary was built for single-host training, and nil otherwise. Features that
// need other hosts or their agents call it first.
func Alone() error {
	if membership.Linked {
		return nil
	}
	return Usage("this binary only trains on this host; for multi-host jobs, use bin/gorun from make build")
}

// mayUse returns an error if the job's host list, s, includes other hosts although this binary only supports
// single-host training.
func (l *launch) mayUse(s *sites) error {
	for _, h := range s.listed {
		if h.Name != l.host {
			return l.sourced(Alone())
		}
	}
	return nil
}

//go:build unix && !linux

package machine

import "github.com/gorun-ml/gorun/internal/cgroup"

// Here is the limits of this machine.
func Here() Limits { return Limits{Cores: cgroup.Processors()} }

// limits is not known here.
func (h *Health) limits() {}

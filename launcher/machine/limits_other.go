//go:build unix && !linux

package machine

import "github.com/gorun-ml/gorun/internal/sys/cgroup"

// Here returns the limits of this machine.
func Here() Limits { return Limits{Cores: cgroup.Processors()} }

// limits does nothing, because the limits are unknown on this operating system.
func (h *Health) limits() {}

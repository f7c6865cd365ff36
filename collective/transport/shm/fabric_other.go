//go:build !linux

package shm

import (
	"errors"

	"github.com/gorun-ml/gorun/collective/transport/tcp"
)

// Fabric is a plain TCP fabric on this system, because shared memory requires Linux.
type Fabric struct{ *tcp.Fabric }

// New returns a fabric that delegates to inner, because shared memory is not supported on this system.
func New(inner *tcp.Fabric, c Config) (*Fabric, error) {
	if _, err := c.complete(); err != nil {
		return nil, err
	}
	if c.Require {
		return nil, errors.New("shared memory is supported only on Linux")
	}
	return &Fabric{inner}, nil
}

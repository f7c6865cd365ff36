// Package shm is a shared-memory transport for ranks on the same host.
//
// It is layered on package tcp, which handles membership and failure detection. Each process keeps its shared data
// in one anonymous memory file (memfd), and maps the files of its local peers through /proc. A crash therefore
// leaves no files behind. Lanes between local peers are ring buffers in that memory. Lanes to other hosts use TCP.
package shm

import (
	"cmp"
	"fmt"
	"time"
)

// Config configures shared memory between the ranks of a host. The zero value selects the defaults.
type Config struct {
	// Require makes it an error if the ranks of a host cannot share memory. By default they fall back to TCP.
	Require bool
	// Forbid disables shared memory, so that all traffic uses TCP.
	Forbid bool
	// Reach is the maximum number of bytes that a process can share. It reserves address space, not physical
	// memory, in every process on the host. The default is the size of the host's memory, up to 128 GiB.
	Reach uint64
	// Ring is the size of a lane's ring buffer in bytes, which limits the data in flight (default 256 KiB).
	Ring int
	// Spin is how long a rank busy-waits for a local peer before it sleeps (default 300 µs). It applies when every
	// rank on the host has its own core. With more ranks than cores, ranks yield instead.
	//
	// Spin must exceed the wakeup latency. Otherwise a rank falls asleep while its peer is still waking up, and
	// from then on the two sleep on every exchange.
	Spin time.Duration
	// Nap is how long a rank sleeps before it rechecks, in case the peer that should wake it has died (default 10
	// ms).
	Nap time.Duration
}

const minRing = 64 << 10 // holds EagerFrames frames of EagerBytes, with their headers

// complete validates c and fills in defaults.
func (c Config) complete() (Config, error) {
	c.Ring = cmp.Or(c.Ring, 256<<10)
	c.Spin = cmp.Or(c.Spin, 300*time.Microsecond)
	c.Nap = cmp.Or(c.Nap, 10*time.Millisecond)
	switch {
	case c.Require && c.Forbid:
		return c, fmt.Errorf("shared memory is both required and forbidden")
	case c.Ring < minRing || c.Ring&(c.Ring-1) != 0:
		return c, fmt.Errorf("ring size %d: must be a power of two and at least %d", c.Ring, minRing)
	}
	return c, nil
}

package tcp

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net"
	"runtime"
	"time"
)

// Config configures a Fabric's listen address, authentication and timeouts. A zero duration selects the default.
type Config struct {
	Listen  string   // address to listen on (default "127.0.0.1:0")
	Job     string   // name of the job
	Secret  [32]byte // the job's secret
	Version string   // application protocol version, at most 31 bytes; all peers must match
	Encrypt bool     // call Fabric.Encrypt before accepting connections

	Handshake time.Duration // timeout for a peer to authenticate (default 2 s)
	Silence   time.Duration // time after which an unresponsive host counts as lost (default 3 s)
	Linger    time.Duration // time allowed to deliver an abort and drain in-flight data (default 200 ms)
	Checksum  Checksum      // which frames carry a CRC32C
	// CRC32C updates a checksum with p. Set it to use a faster implementation than hash/crc32, which is the
	// default.
	CRC32C func(crc uint32, p []byte) uint32

	// Cores is the number of CPUs that the ranks on this host share. The default is the machine's CPU count, which
	// is too high in a container with a CPU quota.
	Cores int
	// Spin is how long a goroutine busy-waits for a transport.Flow before it sleeps. Spinning avoids the wakeup
	// latency but occupies a core. If Spin is 0, ranks spin only if every rank on this host can have its own core.
	// A negative value disables spinning.
	Spin time.Duration

	// Wrap, if not nil, wraps the connection of each lane after its handshake.
	Wrap func(net.Conn) net.Conn
	// Refused, if not nil, is called for each rejected connection. It is called from several goroutines and must
	// not block.
	Refused func(from net.Addr, why error)
}

// Checksum selects which frames carry a CRC32C of their payload.
type Checksum uint8

// Checksum modes.
const (
	BetweenHosts Checksum = iota // only frames between different hosts
	Always
	Never
)

// complete validates c and fills in defaults.
func (c Config) complete() (Config, error) {
	if len(c.Version) > versionBytes {
		return c, fmt.Errorf("version %q has %d bytes, at most %d are allowed", c.Version, len(c.Version), versionBytes)
	}
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	c.Handshake = cmp.Or(c.Handshake, 2*time.Second)
	c.Silence = cmp.Or(c.Silence, 3*time.Second)
	c.Linger = cmp.Or(c.Linger, 200*time.Millisecond)
	c.Cores = cmp.Or(c.Cores, runtime.NumCPU())
	if c.CRC32C == nil {
		c.CRC32C = func(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }
	}
	return c, nil
}

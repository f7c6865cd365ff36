package faulty

import (
	"errors"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/testutil/wiretap"
)

// Relay puts f behind a TCP proxy that injects the faults described by b. They affect the bytes that f sends on
// every connection that a peer dials. Both endpoints still use real sockets.
func Relay(f transport.Fabric, b Bytes) (transport.Fabric, error) {
	r, err := wiretap.NewRelay(f.Addr(), Stream(b))
	if err != nil {
		return nil, err
	}
	return &relayed{Fabric: f, relay: r}, nil
}

type relayed struct {
	transport.Fabric
	relay *wiretap.Relay
}

func (r *relayed) Addr() string { return r.relay.Addr() }

// Kill simulates a crash of the fabric's process.
func (r *relayed) Kill() { r.Fabric.(interface{ Kill() }).Kill() }

func (r *relayed) Close() error { return errors.Join(r.Fabric.Close(), r.relay.Close()) }

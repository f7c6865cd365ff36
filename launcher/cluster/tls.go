package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// protocol is the version of the protocol on control connections.
const protocol = "gorun-cluster-1"

// credentials holds the TLS configurations for both ends of a control connection. Any peer with the cluster key is
// accepted, regardless of its name.
type credentials struct{ server, client *tls.Config }

func newCredentials(k Key) credentials {
	ends := pinned.New(k.derive("gorun cluster control key"), protocol)
	for _, c := range []*tls.Config{ends.Server, ends.Client} {
		verify := c.VerifyConnection
		c.VerifyConnection = func(s tls.ConnectionState) error {
			err := verify(s)
			if errors.Is(err, pinned.ErrOther) {
				return fmt.Errorf("%w: the peer has a different key", ErrKey)
			}
			return err
		}
	}
	return credentials{server: ends.Server, client: ends.Client}
}

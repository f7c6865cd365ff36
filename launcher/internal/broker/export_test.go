package broker

import (
	"cmp"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/gorun-ml/gorun/internal/control"
)

const (
	AuthTimeout     = authTimeoutSeconds * time.Second
	ClusterProtocol = clusterProtocol
)

// StartLimited starts a broker that accepts at most limit connections, or the default number if limit is 0.
func StartLimited(t *testing.T, secret [control.SecretBytes]byte, limit int) *Broker {
	t.Helper()
	o := serverOptions("127.0.0.1", 0, secret)
	o.MaxConn = cmp.Or(limit, o.MaxConn)
	s, err := server.NewServer(o)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	b := &Broker{server: s, secret: secret}
	t.Cleanup(b.Close)
	if !s.ReadyForConnections(readyTimeout) {
		t.Fatal("the broker is not ready")
	}
	return b
}

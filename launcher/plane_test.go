package launcher

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// plane starts a broker and the hub of job j1. Both are closed when the test ends.
func plane(t *testing.T, secret [control.SecretBytes]byte) (*broker, *control.Hub) {
	t.Helper()
	b, err := startBroker(t.Context(), DefaultBind, secret)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.close)
	return b, hubOn(t, b)
}

// hubOn starts the hub of job j1 on a broker.
func hubOn(t *testing.T, b *broker) *control.Hub {
	t.Helper()
	nc, err := b.connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	hub, err := control.NewHub(nc, "j1", rendezvous.NewMemory(), silent{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hub.Close() })
	return hub
}

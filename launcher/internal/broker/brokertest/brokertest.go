// Package brokertest starts a job's control plane for tests.
package brokertest

import (
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/internal/broker"
)

// Start starts a message broker and a [control.Hub], the launcher's end of the control plane, for a test job named
// j1. Both are closed when the test ends.
func Start(t *testing.T, secret [control.SecretBytes]byte) (*broker.Broker, *control.Hub) {
	t.Helper()
	b, err := broker.Start(t.Context(), broker.Config{Bind: "127.0.0.1", Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b, Hub(t, b, rendezvous.NewMemory())
}

// Hub connects a [control.Hub], the launcher's end of the control plane, to broker b for a test job named j1. The
// hub serves the job's membership from store to workers, and is closed when the test ends.
func Hub(t *testing.T, b *broker.Broker, store *rendezvous.Memory) *control.Hub {
	t.Helper()
	nc, err := b.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	hub, err := control.NewHub(nc, "j1", store, silent{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hub.Close() })
	return hub
}

// silent is a handler that ignores all messages from workers.
type silent struct{}

func (silent) Registered(rendezvous.Member) error { return nil }
func (silent) Reported(control.Report)            {}
func (silent) Failed(control.Failure) error       { return nil }
func (silent) Finished(control.Finish) error      { return nil }
func (silent) Saved(control.Saved) error          { return nil }
func (silent) Stranded(control.Stranded) error    { return nil }
func (silent) Current() error                     { return nil }
func (silent) Pulsed(control.Pulse)               {}
func (silent) Said(string, string) error          { return nil }

//go:build train

package replica

import (
	"context"
	"errors"
)

var errNone = errors.New("this binary only trains, and has no raft")

// Group is of nobody: build tag train leaves raft out, as only jobs without a launcher need it.
type Group struct{}

// Start refuses.
func Start(cfg Config) (*Group, error) {
	if cfg.Listener != nil {
		_ = cfg.Listener.Close() // the cause is what counts
	}
	return nil, errNone
}

// Propose refuses, as the other methods do.
func (*Group) Propose(context.Context, []byte) (any, error) { return nil, errNone }

// Lead refuses.
func (*Group) Lead(context.Context) (context.Context, error) { return nil, errNone }

// Leader is nobody.
func (*Group) Leader() string { return "" }

// Members are none.
func (*Group) Members() map[string]string { return nil }

// Voters are none.
func (*Group) Voters() []string { return nil }

// Add refuses.
func (*Group) Add(context.Context, string, string) error { return errNone }

// Remove refuses.
func (*Group) Remove(context.Context, string) error { return errNone }

// Transfer refuses.
func (*Group) Transfer(context.Context) error { return errNone }

// Position is that of no log.
func (*Group) Position() Position { return Position{} }

// Recover refuses.
func (*Group) Recover() error { return errNone }

// Close has nothing to end.
func (*Group) Close() error { return nil }

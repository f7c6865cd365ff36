//go:build train

package replica

import (
	"context"
	"errors"
)

var errNone = errors.New("this training-only binary was built without Raft")

// Group is a stub. The train build tag omits Raft, because only jobs without a launcher need it.
type Group struct{}

// Start always fails in this build.
func Start(cfg Config) (*Group, error) {
	if cfg.Listener != nil {
		_ = cfg.Listener.Close() // errNone takes precedence
	}
	return nil, errNone
}

// Propose always fails in this build.
func (*Group) Propose(context.Context, []byte) (any, error) { return nil, errNone }

// Lead always fails in this build.
func (*Group) Lead(context.Context) (context.Context, error) { return nil, errNone }

// Leader returns "".
func (*Group) Leader() string { return "" }

// Members returns nil.
func (*Group) Members() map[string]string { return nil }

// Voters returns nil.
func (*Group) Voters() []string { return nil }

// Add always fails in this build.
func (*Group) Add(context.Context, string, string) error { return errNone }

// Remove always fails in this build.
func (*Group) Remove(context.Context, string) error { return errNone }

// Transfer always fails in this build.
func (*Group) Transfer(context.Context) error { return errNone }

// Position returns the zero Position.
func (*Group) Position() Position { return Position{} }

// Recover always fails in this build.
func (*Group) Recover() error { return errNone }

// Close does nothing.
func (*Group) Close() error { return nil }

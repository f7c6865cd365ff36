//go:build train

package replica

import (
	"context"
	"errors"
)

var errNone = errors.New("this training-only binary was built without Raft")

// Group is a stub for builds without Raft. The train build tag omits Raft, because only detached jobs need it.
type Group struct{}

// Start always fails, because this build has no Raft.
func Start(cfg Config) (*Group, error) {
	if cfg.Listener != nil {
		_ = cfg.Listener.Close() // errNone takes precedence
	}
	return nil, errNone
}

// Propose always fails, because this build has no Raft.
func (*Group) Propose(context.Context, []byte) (any, error) { return nil, errNone }

// Lead always fails, because this build has no Raft.
func (*Group) Lead(context.Context) (context.Context, error) { return nil, errNone }

// Leader returns "" (no leader), because this build has no Raft.
func (*Group) Leader() string { return "" }

// Members returns nil, because this build has no Raft.
func (*Group) Members() map[string]string { return nil }

// Voters returns nil, because this build has no Raft.
func (*Group) Voters() []string { return nil }

// Add always fails, because this build has no Raft.
func (*Group) Add(context.Context, string, string) error { return errNone }

// Remove always fails, because this build has no Raft.
func (*Group) Remove(context.Context, string) error { return errNone }

// Transfer always fails, because this build has no Raft.
func (*Group) Transfer(context.Context) error { return errNone }

// Position returns the zero Position (an empty log), because this build has no Raft.
func (*Group) Position() Position { return Position{} }

// Recover always fails, because this build has no Raft.
func (*Group) Recover() error { return errNone }

// Close does nothing, because this build has no Raft.
func (*Group) Close() error { return nil }

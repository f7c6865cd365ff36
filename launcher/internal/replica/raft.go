//go:build !train

package replica

import (
	"io"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raft returns the Raft library's configuration. Raft reports leadership changes on notify.
func (c Config) raft(logger hclog.Logger, notify chan<- bool) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.Self)
	r.HeartbeatTimeout, r.ElectionTimeout = heartbeatTimeout, heartbeatTimeout+1 // see checkLeader for the +1
	r.LeaderLeaseTimeout, r.CommitTimeout = leaderLease, minHeartbeat
	r.MaxAppendEntries = maxBatch
	r.ShutdownOnRemove = false // the caller closes the member
	r.SnapshotInterval, r.SnapshotThreshold, r.TrailingLogs = snapshotEvery, snapshotAfter, trailing
	r.NotifyCh = notify
	r.NoLegacyTelemetry = true
	r.Logger = logger
	return r
}

// logger returns the logger for Raft.
func (c Config) logger() hclog.Logger {
	if c.Log == nil {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: c.Log})
}

// applier adapts a Machine to raft.FSM.
type applier struct{ machine Machine }

func (a applier) Apply(l *raft.Log) any { return a.machine.Apply(l.Index, l.Data) }

func (a applier) Snapshot() (raft.FSMSnapshot, error) {
	state, err := a.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return fsmSnapshot(state), nil
}

func (a applier) Restore(r io.ReadCloser) error {
	state, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return a.machine.Restore(state)
}

// fsmSnapshot is an encoded state that implements raft.FSMSnapshot.
type fsmSnapshot []byte

func (t fsmSnapshot) Persist(s raft.SnapshotSink) error {
	if _, err := s.Write(t); err != nil {
		return err
	}
	return s.Close()
}

func (fsmSnapshot) Release() {}

//go:build !train

package replica

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"
)

// Position returns the end of this member's log, and the voters according to that log.
func (g *Group) Position() (p Position) {
	if g.alone != nil {
		return Position{Voters: []string{g.self}}
	}
	stats := g.raft.Stats()
	for _, last := range []string{"last_snapshot", "last_log"} {
		if index, _ := strconv.ParseUint(stats[last+"_index"], 10, 64); index >= p.Index {
			p.Index = index
			p.Term, _ = strconv.ParseUint(stats[last+"_term"], 10, 64) // Raft always formats a valid number
		}
	}
	p.Voters = g.Voters()
	return p
}

// Recover forces this member to be the only member after a loss of quorum. It becomes the leader about a second
// later and can then add members. Entries that only the dead members had stored are lost, even if they were
// committed.
//
// The caller must ensure that the majority is dead rather than partitioned, and that no survivor has a newer log.
// Otherwise there can be two leaders.
func (g *Group) Recover() error {
	if g.alone != nil {
		return errAlone
	}
	if !g.enter() {
		return ErrClosed
	}
	defer g.calls.Done()
	last := g.Position()
	if last.Index == 0 {
		return errors.New("this member was never added, and has no state")
	}
	// A configuration takes effect as soon as it is in the log (Ongaro's thesis, section 4.1). The member sends
	// itself a configuration entry, because raft.RecoverCluster requires a restart and would apply entries twice.
	self := raft.Server{ID: raft.ServerID(g.self), Address: raft.ServerAddress(g.addr)}
	entry := raft.Log{
		Index: last.Index + 1, Term: g.raft.CurrentTerm() + 1, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}),
	}
	request := raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term:      entry.Term, PrevLogEntry: last.Index, PrevLogTerm: last.Term, Entries: []*raft.Log{&entry},
	}
	var response raft.AppendEntriesResponse
	if err := g.wire.NetworkTransport.AppendEntries(self.ID, self.Address, &request, &response); err != nil {
		return fmt.Errorf("member %s: %w", g.self, err)
	}
	if !response.Success {
		return fmt.Errorf("member %s: its log changed during recovery", g.self)
	}
	return nil
}

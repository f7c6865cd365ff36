//go:build !train

package replica

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"
)

// Position is how far this member's log goes, and who votes as far as that tells.
func (g *Group) Position() (p Position) {
	if g.alone != nil {
		return Position{Voters: []string{g.self}}
	}
	stats := g.raft.Stats()
	for _, last := range []string{"last_snapshot", "last_log"} {
		if index, _ := strconv.ParseUint(stats[last+"_index"], 10, 64); index >= p.Index {
			p.Index = index
			p.Term, _ = strconv.ParseUint(stats[last+"_term"], 10, 64) // raft wrote a number
		}
	}
	p.Voters = g.Voters()
	return p
}

// Recover makes this member the only one, so that it leads about a second later and can add others.
// Entries that only the dead held are lost, even committed ones.
//
// The caller must know that the quorum is dead, not cut off, and that no survivor's log is newer.
// Otherwise two members lead.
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
	// A configuration counts as soon as it is in the log (Ongaro's thesis, section 4.1). The member sends
	// itself one, because raft.RecoverCluster needs a restart and would apply entries twice.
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
		return fmt.Errorf("member %s: its log has changed meanwhile", g.self)
	}
	return nil
}

//go:build !train

package replica

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// transport wraps Raft's transport to retry failed sends promptly. When a member is unreachable, Raft backs off
// exponentially, up to 10 s, without checking whether the member has returned. A quorum that needs the member would
// be blocked for that long. Here, a failed send instead waits for the next successful heartbeat and is then
// retried. Heartbeats are at most 0.25 s apart once the member is back.
type transport struct {
	*raft.NetworkTransport

	mu          sync.Mutex
	retrying    bool                            // failed sends are retried; true while this member leads and is not transferring leadership
	ended       bool                            // retries are permanently disabled
	gone        map[raft.ServerID]bool          // removed members, whose sends are not retried
	beat        map[raft.ServerID]chan struct{} // closed at the next successful heartbeat
	lastContact map[raft.ServerID]time.Time     // time of each member's last response
	matchIndex  map[raft.ServerID]uint64        // newest entry that each member has stored in this term
	waiting     map[*indexWaiter]struct{}       // pending awaitIndex calls
	hurry       chan struct{}                   // closed when retries are disabled
}

func newTransport(t *raft.NetworkTransport) *transport {
	return &transport{
		NetworkTransport: t,
		gone:             map[raft.ServerID]bool{}, beat: map[raft.ServerID]chan struct{}{}, lastContact: map[raft.ServerID]time.Time{},
		matchIndex: map[raft.ServerID]uint64{}, waiting: map[*indexWaiter]struct{}{},
		hurry: make(chan struct{}),
	}
}

// maxTries limits consecutive failed sends to a member whose heartbeats succeed. After that, the error is returned
// to Raft.
const maxTries = 3

// AppendEntries sends entries or a heartbeat, and waits for the response.
func (t *transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0 && len(args.Entries) == 0 {
		err := t.NetworkTransport.AppendEntries(id, addr, args, resp)
		if err == nil {
			t.reached(id)
		}
		return err
	}
	err := t.retry(id, func() error {
		*resp = raft.AppendEntriesResponse{} // discard any partial response from a broken connection
		return t.NetworkTransport.AppendEntries(id, addr, args, resp)
	})
	if err == nil && resp.Success {
		t.replicated(id, args.PrevLogEntry+uint64(len(args.Entries)))
	}
	return err
}

// InstallSnapshot sends a snapshot, and waits until it has been restored.
func (t *transport) InstallSnapshot(
	id raft.ServerID, addr raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return t.retry(id, func() error {
		*resp = raft.InstallSnapshotResponse{}
		if s, ok := data.(io.Seeker); ok { // always true for this package's snapshots
			if _, err := s.Seek(0, io.SeekStart); err != nil {
				return err
			}
		}
		return t.NetworkTransport.InstallSnapshot(id, addr, args, resp, data)
	})
}

// retry calls send, and after a failure calls it again once a heartbeat succeeds.
func (t *transport) retry(id raft.ServerID, send func() error) error {
	err := send()
	for n := 1; err != nil && n < maxTries && t.wait(id); n++ {
		err = send()
	}
	return err
}

// wait waits for the next successful heartbeat to a member. It returns false if retries are disabled or the member
// was removed.
func (t *transport) wait(id raft.ServerID) bool {
	t.mu.Lock()
	if !t.retrying || t.gone[id] {
		t.mu.Unlock()
		return false
	}
	beat, hurry := t.beat[id], t.hurry
	if beat == nil {
		beat = make(chan struct{})
		t.beat[id] = beat
	}
	t.mu.Unlock()
	select {
	case <-beat:
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.retrying && !t.gone[id]
	case <-hurry:
		return false
	}
}

// reached records a successful heartbeat and wakes the sends that are waiting for the member.
func (t *transport) reached(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastContact[id] = time.Now()
	if beat := t.beat[id]; beat != nil {
		close(beat)
		delete(t.beat, id)
	}
}

// responsive reports whether a member has responded within leaderLease.
func (t *transport) responsive(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, ok := t.lastContact[id]
	return ok && time.Since(last) < leaderLease
}

// An indexWaiter is a pending wait for the member id to store the Raft log up to index (see awaitIndex).
type indexWaiter struct {
	id    raft.ServerID
	index uint64
	done  chan struct{}
}

// awaitIndex waits until a member has stored all entries up to index.
func (t *transport) awaitIndex(ctx context.Context, id raft.ServerID, index uint64) error {
	h := &indexWaiter{id, index, make(chan struct{})}
	t.mu.Lock()
	if t.matchIndex[id] >= index {
		close(h.done)
	} else {
		t.waiting[h] = struct{}{}
	}
	t.mu.Unlock()
	select {
	case <-h.done:
		return nil
	case <-ctx.Done():
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.waiting, h)
		return context.Cause(ctx)
	}
}

// replicated records that a member has stored all entries up to index.
func (t *transport) replicated(id raft.ServerID, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastContact[id] = time.Now()
	t.matchIndex[id] = index
	for h := range t.waiting {
		if h.id == id && h.index <= index {
			close(h.done)
			delete(t.waiting, h)
		}
	}
}

// beginTerm enables retries when this member becomes the leader.
func (t *transport) beginTerm() {
	t.mu.Lock()
	clear(t.matchIndex) // stale; the next successful append sets the index again
	t.mu.Unlock()
	t.setRetrying(true)
}

// setRetrying sets whether failed sends to other members are retried after their next successful heartbeat.
func (t *transport) setRetrying(retrying bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.retrying == retrying || t.ended {
		return
	}
	t.retrying = retrying
	if retrying {
		t.hurry = make(chan struct{})
	} else {
		close(t.hurry)
	}
}

// stopRetrying permanently disables the retries of failed sends to other members.
func (t *transport) stopRetrying() {
	t.setRetrying(false)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
}

// setGone records whether a member has been removed. Sends to a removed member are not retried.
func (t *transport) setGone(id raft.ServerID, gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.gone[id] = gone
	if beat := t.beat[id]; gone && beat != nil {
		close(beat)
		delete(t.beat, id)
	}
}

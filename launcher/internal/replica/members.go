//go:build !train

package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// changeBound limits how long a membership change waits for an earlier change, and for members to replicate it.
const changeBound = 10 * time.Second

// errAlone is returned for membership changes in a group that has no listener.
var errAlone = errors.New("the group is limited to this member: start it with a listener")

// Add adds a member that was started with an empty Config.Members. The member becomes a voter only after it has
// caught up, so an unreachable member does not affect the quorum. Only the leader can call Add. Add is idempotent,
// and calling it again completes an interrupted addition.
func (g *Group) Add(ctx context.Context, name, addr string) error {
	if g.alone != nil {
		return errAlone
	}
	if err := checkAddr(name, addr); err != nil {
		return err
	}
	term := g.terms.present()
	if term == nil {
		return ErrNotLeader
	}
	id, at := raft.ServerID(name), raft.ServerAddress(addr)
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		switch {
		case s.ID == id && s.Address != at:
			return fmt.Errorf("member %q is at %s: a new member needs a new name", name, s.Address)
		case s.ID == id && s.Suffrage == raft.Voter:
			return nil
		}
	}
	if err := g.stream.probe(ctx, addr); err != nil {
		return fmt.Errorf("member %q can't be reached: %w", name, err)
	}
	g.wire.setGone(id, false)
	index, err := g.change(ctx, func() raft.IndexFuture { return g.raft.AddNonvoter(id, at, 0, changeBound) })
	if err != nil {
		return err
	}
	if err := g.awaitIndex(ctx, term, id, index); err != nil {
		return fmt.Errorf("member %q has not caught up: %w", name, err)
	}
	index, err = g.change(ctx, func() raft.IndexFuture { return g.raft.AddVoter(id, at, 0, changeBound) })
	if err != nil {
		return err
	}
	heard, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	for _, other := range g.awaitedAfterAdd() {
		_ = g.awaitIndex(heard, term, other, index) // on error, the member has died
	}
	return nil
}

// awaitedAfterAdd returns the members that must store the addition of a voter before Add returns.
//
// Among three voters, the leader and the new one are a majority. If the leader died, the third could not elect a member
// that it doesn't know. Among four, the commit has reached another old voter. Waiting for the one that is being replaced
// would only prolong a state in which a partition can leave neither side with a quorum.
func (g *Group) awaitedAfterAdd() (members []raft.ServerID) {
	if len(g.Voters()) > 3 {
		return nil
	}
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		if g.wire.responsive(s.ID) {
			members = append(members, s.ID)
		}
	}
	return members
}

// awaitIndex waits until member id has stored the entry at index, or this member loses leadership.
func (g *Group) awaitIndex(ctx, term context.Context, id raft.ServerID, index uint64) error {
	ctx, cancel := context.WithTimeoutCause(ctx, changeBound, fmt.Errorf("timed out after %v", changeBound))
	defer cancel()
	stop := context.AfterFunc(term, cancel)
	defer stop()
	if err := g.wire.awaitIndex(ctx, id, index); err != nil {
		if term.Err() != nil {
			err = context.Cause(term)
		}
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	return nil
}

// Remove removes a member, whether it is alive or dead. Removing an unknown member does nothing. Only the leader
// can call Remove. If it removes itself, another leader is elected.
func (g *Group) Remove(ctx context.Context, name string) error {
	if g.alone != nil {
		return errAlone
	}
	if g.terms.present() == nil {
		return ErrNotLeader
	}
	if _, ok := g.Members()[name]; !ok {
		return nil
	}
	_, err := g.change(ctx, func() raft.IndexFuture {
		g.wire.setGone(raft.ServerID(name), true)
		return g.raft.RemoveServer(raft.ServerID(name), 0, changeBound)
	})
	return err
}

// change performs a membership change and returns the index of its log entry.
func (g *Group) change(ctx context.Context, begin func() raft.IndexFuture) (uint64, error) {
	var index uint64
	err := g.call(ctx, func() error {
		f := begin()
		err := f.Error()
		switch {
		case errors.Is(err, raft.ErrEnqueueTimeout):
			return fmt.Errorf("an earlier membership change is taking more than %v: %w", changeBound, err)
		case err == nil:
			index = f.Index()
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return index, nil
}

// Transfer hands leadership to another live member, and returns once this member has stepped down. Only the leader
// can call Transfer. If no other member takes over, this member remains the leader.
func (g *Group) Transfer(ctx context.Context) error {
	if g.alone != nil {
		return errAlone
	}
	if g.terms.present() == nil {
		return ErrNotLeader
	}
	return g.call(ctx, func() error {
		// Raft sends entries until the target has caught up, and could not abort the transfer while a send is
		// waiting for a heartbeat.
		g.wire.setRetrying(false)
		defer func() { g.wire.setRetrying(g.raft.State() == raft.Leader) }()
		err := errors.New("no member responds")
		for _, s := range g.raft.GetConfiguration().Configuration().Servers {
			if ctx.Err() != nil || !g.wire.responsive(s.ID) {
				continue
			}
			if err = g.raft.LeadershipTransferToServer(s.ID, s.Address).Error(); err == nil {
				return nil
			}
		}
		return fmt.Errorf("no member took over leadership: %w", err)
	})
}

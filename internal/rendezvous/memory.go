package rendezvous

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Memory is an in-memory [Store]. It keeps only the current generation, so its size is bounded.
type Memory struct {
	mu      sync.Mutex
	current Generation
	changed chan struct{} // closed by the commit that replaces current
}

// NewMemory returns an empty store.
func NewMemory() *Memory {
	return &Memory{changed: make(chan struct{})}
}

// Commit makes next the current generation if the current ID is still prev. It is idempotent: repeating the last
// successful commit succeeds, because the response to the first attempt may have been lost.
func (m *Memory) Commit(ctx context.Context, prev uint64, next Generation) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if next.ID != prev+1 {
		return fmt.Errorf("rendezvous: generation %d cannot follow %d: the next one is %d", next.ID, prev, prev+1)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.current.equal(next):
		return nil
	case m.current.Done && !slices.ContainsFunc(next.Members, func(o Member) bool { return o.After == prev }):
		return fmt.Errorf("%w: %d was the job's last", ErrConflict, m.current.ID)
	case m.current.ID != prev:
		return fmt.Errorf("%w: the commit is based on %d, but the current generation is %d", ErrConflict, prev, m.current.ID)
	}
	m.current = next.clone()
	close(m.changed)
	m.changed = make(chan struct{})
	return nil
}

// Watch blocks until the current generation's ID is greater than after, and returns that generation. A caller that
// is several generations behind sees only the newest, since the ones in between can no longer be joined.
func (m *Memory) Watch(ctx context.Context, after uint64) (Generation, error) {
	for {
		m.mu.Lock()
		current, changed := m.current, m.changed
		m.mu.Unlock()
		if current.ID > after {
			return current, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Generation{}, context.Cause(ctx)
		}
	}
}

// Current returns the current generation without blocking.
func (m *Memory) Current() Generation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current.clone()
}

func (g Generation) clone() Generation {
	g.Members = slices.Clone(g.Members)
	return g
}

func (g Generation) equal(o Generation) bool {
	return g.ID == o.ID && g.Why == o.Why && g.Done == o.Done && g.Planned == o.Planned && g.Emergency == o.Emergency && slices.Equal(g.Members, o.Members)
}

// Ranks returns the rank of each member, by its ID.
func (g Generation) Ranks() map[string]int {
	ranks := make(map[string]int, len(g.Members))
	for r, m := range g.Members {
		ranks[m.ID] = r
	}
	return ranks
}

// Rank returns the rank of the member with the given ID. It returns false if there is no such member.
func (g Generation) Rank(id string) (int, bool) {
	r := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == id })
	return r, r >= 0
}

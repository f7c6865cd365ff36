package control

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// Durable writes depend on the current generation, so a hub that is cut off from the leader must not answer Current
// with its own stale generation.
func TestOnlyWhoLeadsNamesTheGenerationThatCounts(t *testing.T) {
	j := startJob(t)
	j.hub.role = func() Role { return Follows } // before the first request
	commit(t, j.store, 1)
	c := j.dial("m0")
	if g, err := c.Watch(t.Context(), 0); err != nil || g.ID != 1 {
		t.Fatalf("generation %d, %v: want 1, which the one that is cut off knows", g.ID, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if g, err := c.Current(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("generation %d, %v: want none where nobody leads", g.ID, err)
	}

	newer := rendezvous.NewMemory()
	commit(t, newer, 1)
	commit(t, newer, 2)
	leader, err := NewSharedHub(j.connect(), "j1", newer, j.log, func() Role { return Leads })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = leader.Close() })
	if g, err := c.Current(t.Context()); err != nil || g.ID != 2 {
		t.Errorf("generation %d, %v: want 2, of who leads", g.ID, err)
	}
}

func commit(t *testing.T, s rendezvous.Store, id uint64) {
	t.Helper()
	if err := s.Commit(t.Context(), id-1, rendezvous.Generation{ID: id}); err != nil {
		t.Fatal(err)
	}
}

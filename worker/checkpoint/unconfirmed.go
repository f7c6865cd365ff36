package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
)

// Ranks that have lost their launcher can't ask whether a newer generation or a restarted job has taken over. Their
// checkpoint is unconfirmed, and yields to all others:
//
//   - It is refused if a newer generation of its job has published.
//   - It never replaces a manifest.
//   - It sorts before whatever other jobs have published since its job's previous checkpoint.
//   - Readers skip it if its run has continued from an earlier step.

func (m manifest) unconfirmed() bool { return m.Extra[manifestnote.Unconfirmed] != "" }

// placeUnconfirmed makes the new manifest m sort directly after its job's previous checkpoint. If there is none, it
// sorts by the time at which the job began, but after the checkpoints that existed when the job resumed.
func (m *manifest) placeUnconfirmed(all []published, resumed time.Time) {
	last := lastOrder(inRun(all, WrittenBy(m.Run)))
	if last.IsZero() {
		began, _ := time.Parse(time.RFC3339Nano, m.Extra[manifestnote.Unconfirmed]) // on error it sorts first
		last = slices.MaxFunc([]time.Time{began, resumed}, time.Time.Compare)
	}
	// Other timestamps advance by milliseconds.
	m.note(orderKey, last.Add(time.Nanosecond).UTC().Format(time.RFC3339Nano))
}

// superseded reports whether m is an unconfirmed checkpoint, and its run has continued without it.
func (m manifest) superseded(all []published) bool {
	return m.unconfirmed() && slices.ContainsFunc(all, func(p published) bool {
		o := p.manifest
		if !p.known() || o.lineage() != m.lineage() || o.Step >= m.Step {
			return false
		}
		if o.Run == m.Run {
			return o.Generation > m.Generation
		}
		return o.order().After(m.order())
	})
}

// publishUnconfirmed stores the unconfirmed manifest m, whose encoding is b.
func (a *Archive) publishUnconfirmed(ctx context.Context, m manifest, b blob) error {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return err
	}
	for _, p := range a.published(ctx, found) {
		switch o := p.manifest; {
		case !p.known():
		case o.Run == m.Run && o.Generation > m.Generation:
			return fmt.Errorf("generation %d has saved step %d: %w", o.Generation, o.Step, ErrFenced)
		case o.Step == m.Step && o.lineage() == m.lineage():
			return nil
		}
	}
	aside := objectName(m.Step, asideName(m.lineage()))
	if err := a.store.put(ctx, aside, b); err != nil {
		return err
	}
	if a.store.duplicate(ctx, aside, objectName(m.Step, manifestName), b) == nil && !m.ofArrayTask() { // both names are valid
		_ = a.store.remove(ctx, aside) // on failure readers skip it
	}
	return nil
}

func (f *folder) duplicate(_ context.Context, from, to string, _ blob) error {
	if err := os.Link(f.path(from), f.path(to)); err != nil {
		return err
	}
	return f.disk.syncDir(filepath.Dir(f.path(to)))
}

func (b bucket) duplicate(ctx context.Context, _, to string, x blob) error {
	if _, _, err := b.stat(ctx, to); !errors.Is(err, fs.ErrNotExist) { // not every store has conditional writes
		return cmp.Or(err, fs.ErrExist)
	}
	return b.Replace(ctx, to, "", b.body(x))
}

package follow

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/repository"
)

// name returns the display name of a release.
func name(r canary.Release) string {
	if r.Version == 0 {
		return fmt.Sprintf("%.19s", r.Digest)
	}
	return fmt.Sprintf("version %d (%.19s)", r.Version, r.Digest)
}

func (f *Follower) tell(kind string, r *release, p *canary.Progress, format string, args ...any) {
	text := fmt.Sprintf(format, append([]any{f.Model(), name(r.Release)}, args...)...)
	f.Tell(Event{Kind: kind, Model: f.Model(), Release: r.Release, Text: text, Progress: p})
}

// takeOver makes r the served release and routes all new requests to it. Requests in flight finish on the previous
// release.
func (f *Follower) takeOver(ctx context.Context, r *release, why string, p *canary.Progress) {
	models, old := f.Loader.Models, f.served
	models.Put(r.version)
	models.Split(f.Model(), repository.Share{Version: r.Version, Weight: 1}) // cannot fail with this weight
	models.Try(f.Model(), nil)
	f.served = r
	f.updateState(ctx, func(m *tagState) {
		if m.Served != nil && !slices.Contains(m.Earlier, *m.Served) {
			m.Earlier = append(m.Earlier, *m.Served)
		}
		m.Served = &r.Release
	})
	f.mu.Lock()
	f.serving, f.candidate, f.trial = &r.Release, nil, nil
	f.mu.Unlock()
	if old == nil {
		f.sweep()
		f.tell(Loaded, r, nil, "serving %s, %s, of %v", f.Tag)
		return
	}
	f.tell(Promoted, r, p, "serving %s, %s, in place of %s: %s", name(old.Release), why)
	f.discard(old)
}

// beginTrial starts a canary trial of release r. The trial runs until r is promoted or rolled back, or until
// endTrial is called. The argument recorded is true if the registry has a promotion record for the tag's move to r.
// It selects the advice to print after a rollback.
func (f *Follower) beginTrial(ctx context.Context, r *release, recorded bool) {
	models := f.Loader.Models
	if r.Version != f.served.Version { // clients may request it by version number
		models.Put(r.version)
	}
	trial := canary.New(f.served.version, r.version, f.Rules, models.Tell)
	grew := func(p canary.Progress) { f.tell(Canary, r, &p, "%s, %s, gets %d %% of the requests", p.Weight) }
	first := trial.Progress()
	f.mu.Lock()
	f.candidate, f.trial = r, trial
	f.mu.Unlock()
	models.Try(f.Model(), trial)
	grew(first)

	trying, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	f.stop = func() {
		cancel()
		running.Wait()
	}
	running.Go(func() {
		p := trial.Run(trying, grew)
		if p.Weight == canary.Promoted {
			f.takeOver(ctx, r, compared(p.Evidence), &p)
			return
		}
		models.Try(f.Model(), nil)
		if p.Weight == canary.RolledBack {
			f.updateState(ctx, func(m *tagState) {
				m.RolledBack = append(m.RolledBack, canary.Rollback{Release: r.Release, When: time.Now().UTC(), Why: p.Why})
			})
		}
		f.mu.Lock()
		f.candidate, f.trial = nil, nil
		f.mu.Unlock()
		if p.Weight == canary.RolledBack {
			f.tell(Rollback, r, &p, "%s, %s, was rolled back, and %s is still served: %s. %s", name(f.served.Release), p.Why, f.wayBack(recorded))
		} else if ctx.Err() == nil {
			f.tell(Withdrawn, r, &p, "%s, %s, was withdrawn from its trial: the tag has moved")
		}
		f.discard(r)
	})
}

// compared returns log text that says which canary checks a promoted version passed, and on how many requests:
// failures, latency and, if measured, disagreement with the served version. A canary trial does not check accuracy.
func compared(e canary.Evidence) string {
	text := fmt.Sprintf("its failures and latency were within the limits in %d requests", e.Failed.Of)
	if e.Disagreed.Of > 0 {
		text += fmt.Sprintf(", and its disagreement in %d", e.Disagreed.Of)
	}
	return text
}

// wayBack returns a message that explains how to point the registry tag back at the served release after a
// rollback. A server never moves the tag itself.
func (f *Follower) wayBack(recorded bool) string {
	if !recorded {
		return "The tag was not moved back: push the served version to it again"
	}
	text := fmt.Sprintf("The alias was not moved back, and the promotion gate compares against it: gorun bundle promote %v %s --reason TEXT",
		f.Tag.At(f.served.Digest), f.Tag.Reference())
	if len(f.Loader.Keys()) > 0 {
		text += " --key NAME.key"
	}
	return text
}

func (f *Follower) endTrial() {
	if f.stop != nil {
		f.stop()
	}
}

// discard unloads a release once its requests have finished, and removes its copy from disk.
func (f *Follower) discard(r *release) {
	if v, _ := f.Loader.Models.Lookup(f.Model(), r.version.Name()); v == r.version {
		f.Loader.Models.Remove(f.Model(), r.Version) // cannot fail, since Lookup found it
	}
	r.version.Queue.Close()
	r.free()
	f.sweep()
}

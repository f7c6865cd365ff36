// Package follow serves what a tag in a registry stands for, and goes on doing so while the tag moves. A
// new release takes over at once or by a canary's trial. Whatever goes wrong, what is served stays.
package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Follower follows one tag. Its model is called like the last part of the repository's name.
type Follower struct {
	Tag    *registry.Repository
	Loader *loader.Loader // has the repository of models and the trusted keys, and says what is no Event
	Rules  canary.Rules   // without a First, a release takes over at once
	State  string         // a folder, which other followers and servers may share
	Tell   func(Event)

	// It belongs to the trial's goroutine while there is one, and else to the caller of Start and Run.
	served *release // nil before the first

	mu        sync.Mutex
	memory    memory
	serving   *canary.Release
	candidate *release      // nil between trials
	trial     *canary.Trial // likewise, because it holds the weights of both versions
	asked     time.Time
	away      string // why the registry did not answer last time
	refusal   string // why what it last answered is not served

	// These belong to the caller of Start and Run.
	stop    func()         // ends the last trial and waits for it; nil before the first
	unfit   *releaseError  // not pulled again, because the same would be wrong with it
	unfitTo signature.Keys // the keys trusted when unfit was set; other keys cause a new pull
	tried   canary.Release // the last candidate
	told    bool           // the tag has stayed there since, so that its trial tells of a rollback
	resumed bool           // the first answer after a restart is still to come
}

// Event is a change in what is served, or a refusal of one.
type Event struct {
	Kind  string // one of those below
	Model string
	canary.Release
	Text     string           // a whole line for people
	Progress *canary.Progress // nil where there was no trial
}

// The kinds of events.
const (
	Loaded    = "loaded"    // the first release is served
	Canary    = "canary"    // a candidate has another weight
	Withdrawn = "withdrawn" // the tag has left a candidate
	Promoted  = "promoted"  // a release has taken over
	Rollback  = "rollback"
	Refused   = "refused"
)

// ErrState is returned for a state folder that can't be used.
var ErrState = errors.New("state folder")

// Model is the name under which the tag is served.
func (f *Follower) Model() string {
	name := f.Tag.String()
	name = name[strings.LastIndexByte(name, '/')+1:]
	return name[:strings.IndexAny(name, ":@")]
}

// Start serves the last good release without asking the registry, or else what the tag stands for. After
// any error but ErrState, Run keeps trying.
func (f *Follower) Start(ctx context.Context) error {
	m, err := f.recall()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrState, err)
	}
	f.memory, f.resumed = m, true
	if m.Served != nil {
		r, err := f.obtain(ctx, *m.Served)
		if err == nil {
			f.takeOver(ctx, r, "", nil)
			return nil
		}
		f.Loader.Say(fmt.Sprintf("%s: the last good release, %s, is not served again: %v", f.Model(), name(*m.Served), err))
	}
	err = f.look(ctx)
	f.isNew(err)
	return err
}

// Run asks for the tag at once and then every so often, until ctx ends.
func (f *Follower) Run(ctx context.Context, every time.Duration) {
	defer f.Close()
	for {
		f.poll(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(every):
		}
	}
}

// Close ends a trial and lets go of the copies on disk. What is served stays in the repository.
func (f *Follower) Close() {
	f.endTrial()
	if f.served != nil {
		f.served.free()
	}
}

// standing is what the tag stands for. A digest can't move, so it needs no record.
func (f *Follower) standing(ctx context.Context) (promotion.Standing, error) {
	if digest := f.Tag.Reference(); strings.Contains(digest, ":") {
		return promotion.Standing{Digest: digest}, nil
	}
	if promotion.CheckAlias(f.Tag.Reference()) != nil { // a version's tag
		if len(f.Loader.Keys()) > 0 {
			return promotion.Standing{}, fmt.Errorf("%v is no alias, so no signed record says what it stands for: name an alias, or HOST/NAME@DIGEST", f.Tag)
		}
		digest, err := f.Tag.Digest(ctx)
		return promotion.Standing{Digest: digest}, err
	}
	return promotion.Current(ctx, f.Tag, f.Loader.Keys(), f.remembered().Seen)
}

// look asks for the tag once, and acts if it has moved.
func (f *Follower) look(ctx context.Context) error {
	s, err := f.standing(ctx)
	if err != nil {
		return err
	}
	f.resumed = false
	if s.Seen != f.remembered().Seen {
		f.remember(ctx, func(m *memory) { m.Seen = s.Seen })
	}
	wanted := canary.Release{Digest: s.Digest, Version: s.Version}
	is := func(r canary.Release) bool { return r.Digest == s.Digest && (s.Version == 0 || r.Version == s.Version) }
	f.told = f.told && is(f.tried)
	if c := f.Status().Candidate; c != nil && is(c.Release) {
		return nil
	}
	f.endTrial()
	if f.served != nil && is(f.served.Release) {
		return nil
	}
	m := f.remembered()
	if i := slices.IndexFunc(m.RolledBack, func(r canary.Rollback) bool { return is(r.Release) }); i >= 0 {
		return rolledBack(m.RolledBack[i])
	}
	keys := f.Loader.Keys()
	if f.unfit != nil && f.unfit.release == wanted && slices.Equal(f.unfitTo, keys) {
		return f.unfit
	}
	r, err := f.obtain(ctx, wanted)
	if err == nil && f.served != nil {
		if err = canary.Fits(f.served.version, r.version); err != nil {
			f.discard(r)
			err = fmt.Errorf("%w: serve it under another tag", err)
		}
	}
	if err != nil {
		refusal := &releaseError{wanted, err}
		if !isAway(err) && !errors.As(err, new(*fs.PathError)) && ctx.Err() == nil { // a disk may be mended
			f.unfit, f.unfitTo = refusal, keys
		}
		return refusal
	}
	f.unfit = nil
	switch {
	case s.Record != nil && s.Record.Back, s.Record == nil && slices.Contains(m.Earlier, r.Release):
		f.takeOver(ctx, r, "the tag went back to it", nil)
	case f.served == nil || f.Rules.First == 0:
		f.takeOver(ctx, r, "the tag moved to it", nil)
	default:
		f.tried, f.told = r.Release, true
		f.beginTrial(ctx, r, s.Record != nil)
	}
	return nil
}

// Status is how the rollout stands. It may be called at any time after Start.
func (f *Follower) Status() canary.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := canary.Status{
		Model: f.Model(), Follows: f.Tag.String(), Served: f.serving, Asked: f.asked, Problem: cmp.Or(f.away, f.refusal),
		RolledBack: append([]canary.Rollback{}, f.memory.RolledBack...),
	}
	if f.candidate != nil {
		s.Candidate = &canary.Candidate{Release: f.candidate.Release, Progress: f.trial.Progress()}
	}
	return s
}

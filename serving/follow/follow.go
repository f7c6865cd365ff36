// Package follow (implementation detail) serves the model that a registry tag points to, and updates it when the tag
// moves. A new release takes over either immediately or after a canary trial. On any failure, the current release
// continues to be served.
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

// A Follower serves the model that one registry tag points to, and rolls out a new release whenever the tag moves.
// The model is named after the last element of the repository name.
type Follower struct {
	Tag    *registry.Repository
	Loader *loader.Loader // provides the model repository and trusted keys, and logs messages that are not Events
	Rules  canary.Rules   // if First is 0, a new release takes over immediately
	State  string         // state directory; may be shared with other followers and servers
	Tell   func(Event)

	// served is the release that is being served. It has no lock: during a canary trial only the trial's goroutine
	// uses it, and at other times only the goroutine that calls Start and Run.
	served *release // nil until the first release is loaded

	mu        sync.Mutex
	memory    tagState
	serving   *canary.Release
	candidate *release      // nil between trials
	trial     *canary.Trial // nil between trials, so that the weights of both versions can be freed
	asked     time.Time
	away      string // the error, if the registry was unreachable at the last poll
	refusal   string // why the release that the registry last named is not served

	// These fields are owned by the caller of Start and Run.
	stop    func()         // stops the last trial and waits for it; nil before the first trial
	unfit   *releaseError  // a release that is not pulled again, because it would fail the same way
	unfitTo signature.Keys // the keys trusted when unfit was set; other keys cause a new pull
	tried   canary.Release // the last candidate
	told    bool           // the tag still points to the last candidate, whose trial reports any rollback
	resumed bool           // the registry has not responded since the restart
}

// An Event reports a change in which release a Follower serves, or a release that it refused.
type Event struct {
	Kind  string // one of the constants below
	Model string
	canary.Release
	Text     string           // a complete human-readable line
	Progress *canary.Progress // nil if there was no trial
}

// The values of Event.Kind.
const (
	Loaded    = "loaded"    // the first release is served
	Canary    = "canary"    // the candidate's percentage of the requests changed
	Withdrawn = "withdrawn" // the tag moved away from the candidate
	Promoted  = "promoted"  // a release has taken over
	Rollback  = "rollback"
	Refused   = "refused"
)

// ErrState is returned if the state directory cannot be used.
var ErrState = errors.New("state directory")

// Model returns the model name that clients use, which is the last element of the registry repository's name.
func (f *Follower) Model() string {
	name := f.Tag.String()
	name = name[strings.LastIndexByte(name, '/')+1:]
	return name[:strings.IndexAny(name, ":@")]
}

// Start begins serving the model. It restores the last good release from the state directory, without contacting
// the registry. If there is none, it serves the release that the registry tag points to. If Start fails with an
// error other than ErrState, the caller may still call Run, which keeps retrying.
func (f *Follower) Start(ctx context.Context) error {
	m, err := f.loadState()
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
		f.Loader.Say(fmt.Sprintf("%s: cannot restore the last good release, %s: %v", f.Model(), name(*m.Served), err))
	}
	err = f.check(ctx)
	f.isNew(err)
	return err
}

// Run polls the registry tag immediately and then at the given interval, until ctx is done. It starts a rollout
// whenever the tag has moved.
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

// Close stops any canary trial and marks the local bundle copies as no longer in use, so that they may be deleted
// later. The served version stays loaded in the model repository.
func (f *Follower) Close() {
	f.endTrial()
	if f.served != nil {
		f.served.free()
	}
}

// resolve asks the registry which release the followed tag points to, and for the record of the promotion that
// moved the tag there. If the Follower was given a digest instead of a tag, resolve returns just that digest. A
// digest is immutable, so it needs no record.
func (f *Follower) resolve(ctx context.Context) (promotion.Standing, error) {
	if digest := f.Tag.Reference(); strings.Contains(digest, ":") {
		return promotion.Standing{Digest: digest}, nil
	}
	if promotion.CheckAlias(f.Tag.Reference()) != nil { // a version tag
		if len(f.Loader.Keys()) > 0 {
			return promotion.Standing{}, fmt.Errorf("%v is not an alias, so it has no signed promotion record: use an alias or HOST/NAME@DIGEST", f.Tag)
		}
		digest, err := f.Tag.Digest(ctx)
		return promotion.Standing{Digest: digest}, err
	}
	return promotion.Current(ctx, f.Tag, f.Loader.Keys(), f.currentState().Seen)
}

// check looks up the followed tag in the registry once, and starts a rollout if the tag has moved to another
// release.
func (f *Follower) check(ctx context.Context) error {
	s, err := f.resolve(ctx)
	if err != nil {
		return err
	}
	f.resumed = false
	if s.Seen != f.currentState().Seen {
		f.updateState(ctx, func(m *tagState) { m.Seen = s.Seen })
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
	m := f.currentState()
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
		if !isUnreachable(err) && !errors.As(err, new(*fs.PathError)) && ctx.Err() == nil { // disk errors may be temporary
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

// Status returns the state of the rollout. It may be called at any time after Start.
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

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// abandoned is the age at which a file that belongs to no checkpoint, of a run that nothing
// else is known of, is taken for what a crash has left.
const abandoned = time.Hour

// Retention says which checkpoints stay: the newest Keep, and those younger than For.
type Retention struct {
	Keep int
	For  time.Duration
	Run  string // only those of this run, or of its lineage, are counted and removed; "" for all
}

// Retain removes what is no longer to be kept, and what crashed tries have left. A checkpoint
// whose manifest is damaged does not count as one that is kept. last is the newest try of a
// run, which is over: what earlier ones have not published is of no use any more. Later steps neither
// count nor are removed: that run couldn't resume from them. Checkpoints that another running job needs
// stay, as do those of a job that has continued the same run beside this one.
func (a *Archive) Retain(ctx context.Context, r Retention, last Try, now time.Time) error {
	if r.Keep < 1 {
		return fmt.Errorf("keep %d checkpoints in %s: at least 1", r.Keep, a.address)
	}
	found, loose, err := a.candidates(ctx)
	if err != nil {
		return err
	}
	kept := 0
	var errs []error
	all := a.published(ctx, found)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	claims := a.claims(all, loose, now)
	a.mu.Lock()
	resumed := a.resumed
	if r.Run != "" && a.lineage != "" {
		r.Run = a.lineage // it may have forked
	}
	a.mu.Unlock()
	stays := map[int][]manifest{} // by step
	var goes []published
	unread := map[int]bool{} // steps with a manifest that may vouch for anything
	for _, p := range all {
		m, err := p.manifest, p.err
		switch {
		case p.file == "":
			continue
		case err != nil && !errors.Is(err, ErrDamaged) || errors.Is(err, ErrNewer):
			unread[p.step] = true // nothing is known of it
			continue
		}
		counts := err == nil && (r.Run == "" || m.Run == last.Run || m.of(r.Run) && m.precedes(last.Run, resumed))
		switch {
		case counts && p.step > last.Step:
			unread[p.step] = true
		case counts && (kept < r.Keep || now.Sub(m.Created) < r.For):
			kept++
			stays[p.step] = append(stays[p.step], m)
		case counts && !isProtected(m, last.Run, claims), err != nil && kept >= r.Keep && r.Run == "" && now.Sub(p.newest()) >= r.For:
			goes = append(goes, p)
		case err != nil:
			unread[p.step] = true // somebody may want to look at it
		default:
			stays[p.step] = append(stays[p.step], m)
		}
	}
	for _, p := range goes { // without its manifest nobody sees half of it
		errs = append(errs, a.store.remove(ctx, objectName(p.step, p.file)))
		if aside := asideName(p.manifest.lineage()); p.file != aside && p.has(aside) {
			errs = append(errs, a.store.remove(ctx, objectName(p.step, aside)))
		}
	}
	for _, p := range all {
		if unread[p.step] {
			continue
		}
		for _, o := range p.objects {
			_, file, _ := parseObject(o.name)
			_, part := parsePart(file)
			vouched := slices.ContainsFunc(stays[p.step], func(m manifest) bool { return m.names(o.name) })
			gone := slices.ContainsFunc(goes, func(g published) bool {
				return g.step == p.step && !isManifest(file) && (g.manifest.names(o.name) || g.err != nil && part)
			})
			if !vouched && (gone || orphan(o, last, now)) {
				errs = append(errs, a.store.remove(ctx, o.name))
			}
		}
		unread[p.step] = true // done
	}
	for _, o := range loose {
		if _, ok := parseClaim(o.name); ok && now.Sub(o.modified) >= claimExpires {
			errs = append(errs, a.store.remove(ctx, o.name))
		}
		if file, temp := parseTemp(o.name); temp {
			p, _ := parsePart(file)
			if p.run == last.Run && p.generation < last.Generation || now.Sub(o.modified) > abandoned {
				errs = append(errs, a.store.remove(ctx, o.name))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return &IOError{What: "old checkpoints in " + a.address, Err: err}
	}
	return nil
}

// newest is when the newest object of a step was written.
func (c candidate) newest() (t time.Time) {
	for _, o := range c.objects {
		if o.modified.After(t) {
			t = o.modified
		}
	}
	return t
}

// names says whether a checkpoint, if there is one, consists of an object.
func (m manifest) names(object string) bool {
	if m.Files == nil {
		return false
	}
	if object == objectName(m.Step, manifestName) {
		return true
	}
	for _, f := range m.Files {
		if object == objectName(m.Step, f.Name) {
			return true
		}
	}
	return false
}

// orphan says whether a file that belongs to no checkpoint will never do. Only names that gorun makes
// count: a model.safetensors may be the user's.
func orphan(o object, last Try, now time.Time) bool {
	step, file, _ := parseObject(o.name)
	p, ours := parsePart(file)
	if ours && p.run == last.Run && (p.generation < last.Generation || p.generation == last.Generation && step <= last.Step) {
		return true
	}
	return ours && now.Sub(o.modified) > abandoned
}

// Sweep removes what writers that were killed have left, where it can be told that none of
// them lives.
func (a *Archive) Sweep(ctx context.Context) {
	var vouched map[int][]published // by step
	if !remote(a.address) {         // locks on folders don't reach other hosts of an NFS, but those on manifests do
		if found, _, err := a.candidates(ctx); err == nil && len(a.claims(a.published(ctx, found), nil, time.Time{})) > 0 {
			return
		}
	}
	a.store.sweep(ctx, func(o object) bool {
		step, file, ok := parseObject(o.name)
		if _, part := parsePart(file); !ok || !part {
			return false
		}
		if vouched == nil {
			found, _, err := a.candidates(ctx)
			if err != nil {
				return false
			}
			vouched = map[int][]published{}
			for _, p := range a.published(ctx, found) {
				vouched[p.step] = append(vouched[p.step], p)
			}
		}
		return !slices.ContainsFunc(vouched[step], func(p published) bool {
			return p.err != nil && !errors.Is(p.err, errMissing) || p.manifest.names(o.name) // one that can't be read may vouch for all
		})
	})
}

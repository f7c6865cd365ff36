package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// abandoned is the age after which a checkpoint data file that no manifest lists is assumed to be left over from a
// crash, and may be removed. Files from the removing job's own finished attempts are removed without this delay
// (see orphan).
const abandoned = time.Hour

// Retention selects the checkpoints to keep: the newest Keep, and all that are younger than For.
type Retention struct {
	Keep int
	For  time.Duration
	Run  string // count and remove only checkpoints of this run or lineage; "" for all
}

// Retain removes the checkpoints that r does not keep, and files left by crashed attempts to write one. last is the
// run's newest attempt, which must have finished. No earlier attempt can then still be published, so its
// unpublished files are safe to remove.
//
// A checkpoint with a corrupt manifest does not count toward r.Keep. Checkpoints beyond last.Step are neither
// counted nor removed, because the run couldn't resume from them. Retain also keeps checkpoints that another
// running job needs, and checkpoints of a job that has continued the same run concurrently.
func (a *Archive) Retain(ctx context.Context, r Retention, last Try, now time.Time) error {
	if r.Keep < 1 {
		return fmt.Errorf("keep %d checkpoints in %s: must be at least 1", r.Keep, a.address)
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
	unread := map[int]bool{} // steps whose files must not be removed, because a manifest may list any of them
	for _, p := range all {
		m, err := p.manifest, p.err
		switch {
		case p.file == "":
			continue
		case err != nil && !errors.Is(err, ErrDamaged) || errors.Is(err, ErrNewer):
			unread[p.step] = true // its contents are unknown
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
			unread[p.step] = true // keep it for inspection
		default:
			stays[p.step] = append(stays[p.step], m)
		}
	}
	for _, p := range goes { // remove the manifest first, so that readers never see a partial checkpoint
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

// newest returns the modification time of the step's newest object.
func (c candidate) newest() (t time.Time) {
	for _, o := range c.objects {
		if o.modified.After(t) {
			t = o.modified
		}
	}
	return t
}

// names reports whether object is the manifest or one of the files that it lists.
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

// orphan reports whether o, a file that no manifest lists, can never become part of a checkpoint. That holds if it
// comes from this job's finished attempt (last) or an earlier one, or if it is old (see abandoned). Only names that
// gorun generates qualify, because a model.safetensors may be the user's.
func orphan(o object, last Try, now time.Time) bool {
	step, file, _ := parseObject(o.name)
	p, ours := parsePart(file)
	if ours && p.run == last.Run && (p.generation < last.Generation || p.generation == last.Generation && step <= last.Step) {
		return true
	}
	return ours && now.Sub(o.modified) > abandoned
}

// Sweep removes files left by killed writers, if it can determine that no writer is alive.
func (a *Archive) Sweep(ctx context.Context) {
	var vouched map[int][]published // by step
	if !remote(a.address) {         // on NFS, directory locks are not visible to other hosts, but manifest locks are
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
			return p.err != nil && !errors.Is(p.err, errMissing) || p.manifest.names(o.name) // an unreadable manifest may list any file
		})
	})
}

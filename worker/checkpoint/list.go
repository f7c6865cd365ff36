package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// An Entry describes one checkpoint in an archive, which may be incomplete.
type Entry struct {
	Path    string    `json:"path"`
	Step    int       `json:"step"`
	Epoch   int       `json:"epoch"` // from 1; 0 if unknown, like the fields below
	Bytes   int64     `json:"bytes"`
	Ranks   int       `json:"ranks"`
	Files   int       `json:"files"`
	Created time.Time `json:"created"`
	Job     string    `json:"job,omitempty"`     // the job that wrote it
	Run     string    `json:"run,omitempty"`     // the run that it belongs to, named after the run's first job
	Problem string    `json:"problem,omitempty"` // "" if no problem was found
	Damaged bool      `json:"damaged,omitempty"` // published, but unusable
}

// List returns all checkpoints, including incomplete ones. The most recent run comes first, and each run is sorted
// newest first. List checks file sizes. If verify is set, it also reads the files and verifies their checksums.
func (a *Archive) List(ctx context.Context, verify bool) ([]Entry, error) {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return nil, err
	}
	all := a.published(ctx, found)
	entries := make([]Entry, 0, len(all))
	for len(all) > 0 {
		run := latestRun(all)
		for _, p := range inRun(all, run) {
			e, err := a.entry(ctx, p, verify)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			all = slices.DeleteFunc(all, func(o published) bool { return o.step == p.step && o.file == p.file })
			if errors.Is(err, errMissing) && !a.exists(ctx, p) { // its run has removed it since the listing
				continue
			}
			if err != nil {
				e.Problem, e.Damaged = err.Error(), !errors.Is(err, ErrNewer) || errors.Is(err, ErrDamaged)
			}
			e.Run = cmp.Or(e.Run, run)
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// Runs returns the metadata of each run's newest checkpoint, starting with the run that published most recently. It
// reads only manifests. It ignores corrupt ones, unless there are no others.
func (a *Archive) Runs(ctx context.Context) ([]Meta, error) {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return nil, err
	}
	var all []manifest
	var damaged error
	for _, p := range a.published(ctx, found) {
		switch {
		case p.known():
			all = append(all, p.manifest)
		case p.err == nil, errors.Is(p.err, errMissing): // not published yet, or removed since the listing
		case errors.Is(p.err, ErrDamaged):
			damaged = fmt.Errorf("%s: %w", a.path(p.step), p.err)
		default:
			return nil, fmt.Errorf("%s: %w", a.path(p.step), p.err)
		}
	}
	if len(all) == 0 {
		return nil, damaged
	}
	slices.SortStableFunc(all, func(a, b manifest) int { return b.order().Compare(a.order()) })
	var runs []Meta
	seen := map[string]bool{}
	for _, m := range all {
		if !seen[m.lineage()] {
			seen[m.lineage()] = true
			runs = append(runs, m.meta())
		}
	}
	return runs, nil
}

// exists reports whether a listed checkpoint still exists.
func (a *Archive) exists(ctx context.Context, p published) bool {
	found, _, err := a.candidates(ctx)
	return err != nil || slices.ContainsFunc(found, func(c candidate) bool { return c.step == p.step && c.file == p.file })
}

func (a *Archive) entry(ctx context.Context, c published, verify bool) (Entry, error) {
	e := Entry{Path: a.path(c.step), Step: c.step, Created: c.newest().UTC(), Files: len(c.objects)}
	if c.file == "" {
		for _, o := range c.objects {
			e.Bytes += o.bytes
		}
		e.Problem = "not completed: it has no " + manifestName
		return e, nil
	}
	m, err := c.manifest, c.err
	if err != nil {
		return e, err
	}
	e.Epoch, e.Bytes, e.Ranks, e.Files, e.Created, e.Job, e.Run = m.Epoch+1, m.bytes(), m.Ranks, len(m.Files), m.Created, m.Job, m.lineage()
	for _, f := range m.Files {
		if !c.has(f.Name) {
			return e, fmt.Errorf("%s %w", f.Name, errMissing)
		}
		for _, o := range c.objects {
			if o.name == objectName(c.step, f.Name) && o.bytes != f.Bytes {
				return e, fmt.Errorf("%s: %d bytes, the manifest says %d: %w", f.Name, o.bytes, f.Bytes, ErrDamaged)
			}
		}
	}
	if !verify {
		return e, nil
	}
	_, err = a.files(ctx, c.file, m, func(Piece) error { return nil })
	return e, err
}

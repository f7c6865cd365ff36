package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Entry is what an archive has of a step.
type Entry struct {
	Path    string    `json:"path"`
	Step    int       `json:"step"`
	Epoch   int       `json:"epoch"` // from 1; 0 if unknown, as below
	Bytes   int64     `json:"bytes"`
	Ranks   int       `json:"ranks"`
	Files   int       `json:"files"`
	Created time.Time `json:"created"`
	Job     string    `json:"job,omitempty"`     // that wrote it
	Run     string    `json:"run,omitempty"`     // that it belongs to: that of the first job, where others have resumed it
	Problem string    `json:"problem,omitempty"` // "" where it is whole, as far as was looked
	Damaged bool      `json:"damaged,omitempty"` // it was published, and can't be used
}

// List tells of all checkpoints, and of what was not completed: those of the latest run come first,
// and of each run the newest. It compares sizes; with verify it reads every byte.
func (a *Archive) List(ctx context.Context, verify bool) ([]Entry, error) {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return nil, err
	}
	all := a.published(ctx, found)
	entries := make([]Entry, 0, len(all))
	for len(all) > 0 {
		run := latestRun(all)
		for _, p := range among(all, run) {
			e, err := a.entry(ctx, p, verify)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			all = slices.DeleteFunc(all, func(o published) bool { return o.step == p.step && o.file == p.file })
			if errors.Is(err, errMissing) && !a.isThere(ctx, p) { // its run has removed it meanwhile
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

// isThere says whether a checkpoint that was found is still there.
func (a *Archive) isThere(ctx context.Context, p published) bool {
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

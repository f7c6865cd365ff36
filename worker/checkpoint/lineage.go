package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A folder may have checkpoints of several runs. A job that resumes one continues its run: all of
// them have the lineage of the first. Checkpoints that say nothing of it are of a run of their own.

// lineageKey is where a manifest's Extra has the lineage. Readers that don't know of it go by the
// highest step.
const lineageKey = "lineage"

func (m manifest) lineage() string { return cmp.Or(m.Extra[lineageKey], m.Run, m.Job) }

const writtenByPrefix = "by:"

// WrittenBy returns a name that selects, in Latest and Stream, only the checkpoints whose Meta.Run
// is run. The plain name also selects those of other jobs that have resumed it.
func WrittenBy(run string) string { return writtenByPrefix + run }

// of reports whether a checkpoint belongs to a run: "" for any.
func (m manifest) of(run string) bool {
	if writer, only := strings.CutPrefix(run, writtenByPrefix); only {
		return m.Run == writer
	}
	return run == "" || m.lineage() == run || m.Run == run && !strings.HasPrefix(m.lineage(), run+forkSuffix)
}

// When two runs publish the same step, manifest.json is that of the later one, and the other's is
// set aside under a name of its own. Their files differ in name anyway.
const asidePrefix, asideSuffix = "manifest-", ".json"

func asideName(lineage string) string {
	return asidePrefix + strings.ReplaceAll(lineage, "/", "_") + asideSuffix
}

// isManifest says whether a file of a step is a manifest.
func isManifest(file string) bool {
	return file == manifestName || strings.HasPrefix(file, asidePrefix) && strings.HasSuffix(file, asideSuffix)
}

// published is a checkpoint with what its manifest says, or why that can't be read.
type published struct {
	candidate
	manifest manifest
	err      error
}

// published reads the manifests of candidates, those that have one.
func (a *Archive) published(ctx context.Context, found []candidate) []published {
	all := make([]published, 0, len(found))
	for _, c := range found {
		p := published{candidate: c}
		if c.file != "" && ctx.Err() == nil {
			p.manifest, p.err = a.manifestAt(ctx, c.step, c.file)
		}
		if c.file != "" && ctx.Err() != nil { // neither empty nor damaged: it may name any file of its step
			p.manifest, p.err = manifest{}, context.Cause(ctx)
		}
		if c.file != manifestName && slices.ContainsFunc(all, func(o published) bool {
			return o.step == p.step && o.known() && o.manifest.lineage() == p.manifest.lineage()
		}) {
			continue // a crash has left an older manifest of the run
		}
		all = append(all, p)
	}
	return all
}

// known says whether it is known whose checkpoint it is: that of a newer format may say so too.
func (p published) known() bool { return p.file != "" && p.manifest.lineage() != "" }

// latestRun is the lineage of the run that has published last; "" where none is known.
func latestRun(all []published) string {
	var last published
	for _, p := range all {
		if p.known() && (!last.known() || p.manifest.order().After(last.manifest.order())) { // the highest step of equals
			last = p
		}
	}
	return last.manifest.lineage()
}

// among keeps what belongs to a run. Where the manifest doesn't say, the names of files may.
func among(all []published, run string) []published {
	marks := map[string]bool{strings.TrimPrefix(run, writtenByPrefix): true}
	for _, p := range all {
		if p.known() && p.manifest.of(run) {
			marks[p.manifest.Run] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p published) bool {
		if run == "" {
			return false
		}
		if p.known() {
			return !p.manifest.of(run)
		}
		by := p.writers()
		return len(by) > 0 && !slices.ContainsFunc(by, func(mark string) bool { return marks[mark] })
	})
}

// unreadable describes the checkpoints that among leaves out although their manifests can't be read. Any of
// them may be the one that the user wants. If the user has named the run, those that are known to be of
// another one are not reported.
func unreadable(all, selected []published, run string, named bool) (skipped []error) {
	if strings.HasPrefix(run, writtenByPrefix) {
		return nil
	}
	for _, p := range all {
		if p.err == nil || p.known() || errors.Is(p.err, errMissing) || slices.ContainsFunc(selected, func(o published) bool { return o.step == p.step && o.file == p.file }) {
			continue
		}
		if named && slices.ContainsFunc(all, func(o published) bool { return o.known() && slices.Contains(p.writers(), o.manifest.Run) }) {
			continue
		}
		skipped = append(skipped, fmt.Errorf("%s: %w; it may be of another run, and newer", stepName(p.step), p.err))
	}
	return skipped
}

// writers are the runs that the names of a step's files have.
func (c candidate) writers() (runs []string) {
	for _, o := range c.objects {
		_, file, _ := parseObject(o.name)
		if p, ok := parsePart(file); ok && !slices.Contains(runs, p.run) {
			runs = append(runs, p.run)
		}
	}
	return runs
}

// ErrNoRun means that there is no checkpoint of the run that was named, or that several runs have
// that name.
var ErrNoRun = errors.New("no such run")

// Find gives the run that a name stands for: a run's own, or that of a job that has written
// checkpoints of it.
func (a *Archive) Find(ctx context.Context, name string) (run string, err error) {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return "", err
	}
	runs := map[string]bool{}
	for _, p := range a.published(ctx, found) {
		switch {
		case !p.known():
		case p.manifest.of(name):
			return p.manifest.lineage(), nil
		case p.manifest.Job == name:
			runs[p.manifest.lineage()] = true
		}
	}
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	names := slices.Sorted(maps.Keys(runs))
	switch len(names) {
	case 0:
		return "", fmt.Errorf("%s: %w as %s: gorun checkpoints lists those that are there", a.address, ErrNoRun, name)
	case 1:
		return names[0], nil
	}
	return "", fmt.Errorf("%s: %w: jobs called %s belong to %s: name one of these", a.address, ErrNoRun, name, strings.Join(names, " and "))
}

// Shared says whether there are checkpoints of other runs than one.
func (a *Archive) Shared(ctx context.Context, run string) bool {
	found, _, err := a.candidates(ctx)
	if err != nil {
		return false
	}
	for _, c := range found {
		if c.file == "" {
			continue
		}
		if m, err := a.manifestAt(ctx, c.step, c.file); err == nil && !m.of(run) {
			return true
		}
	}
	return false
}

// setAside keeps the manifest of another run that has published the same step, if there is one.
func (a *Archive) setAside(ctx context.Context, next manifest) error {
	raw, err := a.rawManifest(ctx, next.Step, manifestName)
	if err != nil {
		return err
	}
	was, err := decodeManifest(raw)
	if err != nil || was.lineage() == next.lineage() {
		return nil // a damaged one vouches for nothing
	}
	b, err := newBlob(ctx, raw)
	if err != nil {
		return err
	}
	return a.store.put(ctx, objectName(next.Step, asideName(was.lineage())), b)
}

// created is the time that a new manifest has.
func created(now time.Time) time.Time { return now.UTC().Truncate(time.Millisecond) }

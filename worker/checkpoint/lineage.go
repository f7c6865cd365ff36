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

// A directory may hold checkpoints of several runs. A job that resumes a checkpoint continues its run, and all jobs
// of a run record the first job's ID as their lineage. A checkpoint without a recorded lineage belongs to the run
// of the job that wrote it.

// lineageKey is the key in a manifest's Extra for the ID of the checkpoint's run. A run is a sequence of jobs, each
// resuming from the one before, and has the ID of its first job. Older versions of gorun ignore this key and resume
// from the highest step.
const lineageKey = "lineage"

func (m manifest) lineage() string { return cmp.Or(m.Extra[lineageKey], m.Run, m.Job) }

const writtenByPrefix = "by:"

// WrittenBy returns a value for the run argument of Latest and Stream that selects only the checkpoints written by
// one job, the one whose Meta.Run is run. The plain ID would also select the checkpoints of later jobs that resumed
// from it.
func WrittenBy(run string) string { return writtenByPrefix + run }

// of reports whether a checkpoint belongs to run. The empty string matches any run.
func (m manifest) of(run string) bool {
	if writer, only := strings.CutPrefix(run, writtenByPrefix); only {
		return m.Run == writer
	}
	return run == "" || m.lineage() == run || m.Run == run && !strings.HasPrefix(m.lineage(), run+forkSuffix)
}

// asidePrefix and asideSuffix surround a run's ID in the file name manifest-RUN.json. When two runs publish a
// checkpoint of the same step, the later run writes manifest.json, and the earlier run's manifest is kept under
// that name. Their data files already have different names.
const asidePrefix, asideSuffix = "manifest-", ".json"

func asideName(lineage string) string {
	return asidePrefix + strings.ReplaceAll(lineage, "/", "_") + asideSuffix
}

// isManifest reports whether a file in a step directory is a manifest.
func isManifest(file string) bool {
	return file == manifestName || strings.HasPrefix(file, asidePrefix) && strings.HasSuffix(file, asideSuffix)
}

// published is a possible checkpoint (see candidate) together with its decoded manifest, or the error from reading
// that manifest.
type published struct {
	candidate
	manifest manifest
	err      error
}

// published reads the manifests of the possible checkpoints in found. A candidate without a manifest stays in the
// result. If a crash has left two manifests for the same run and step, the stale one is dropped.
func (a *Archive) published(ctx context.Context, found []candidate) []published {
	all := make([]published, 0, len(found))
	for _, c := range found {
		p := published{candidate: c}
		if c.file != "" && ctx.Err() == nil {
			p.manifest, p.err = a.manifestAt(ctx, c.step, c.file)
		}
		if c.file != "" && ctx.Err() != nil { // don't treat it as empty or corrupt, because it may list any file of its step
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

// known reports whether the checkpoint has a manifest that identifies its run. That can be true even if the
// manifest's format is too new to read in full.
func (p published) known() bool { return p.file != "" && p.manifest.lineage() != "" }

// latestRun returns the ID of the run that published a checkpoint most recently, or "" if none is known.
func latestRun(all []published) string {
	var last published
	for _, p := range all {
		if p.known() && (!last.known() || p.manifest.order().After(last.manifest.order())) { // on a tie, the highest step wins
			last = p
		}
	}
	return last.manifest.lineage()
}

// inRun returns the checkpoints that belong to the training run with the given ID, or all of them if run is "". A
// checkpoint whose manifest doesn't identify its run is judged by the job IDs in its file names.
func inRun(all []published, run string) []published {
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

// unreadable returns an error for each checkpoint outside selected whose manifest can't be read, because any of
// them may be the one that the user wants. If the user chose the run explicitly (named is true), checkpoints known
// to belong to another run are not reported.
func unreadable(all, selected []published, run string, named bool) (skipped []error) {
	if strings.HasPrefix(run, writtenByPrefix) {
		return nil
	}
	for _, p := range all {
		if p.err == nil || p.known() || errors.Is(p.err, errMissing) ||
			slices.ContainsFunc(selected, func(o published) bool { return o.step == p.step && o.file == p.file }) {
			continue
		}
		if named && slices.ContainsFunc(all, func(o published) bool { return o.known() && slices.Contains(p.writers(), o.manifest.Run) }) {
			continue
		}
		skipped = append(skipped, fmt.Errorf("%s: %w; it may be a newer checkpoint of another run", stepName(p.step), p.err))
	}
	return skipped
}

// writers returns the IDs (Meta.Run) of the jobs that wrote the files in a step directory, as given in the file
// names.
func (c candidate) writers() (runs []string) {
	for _, o := range c.objects {
		_, file, _ := parseObject(o.name)
		if p, ok := parsePart(file); ok && !slices.Contains(runs, p.run) {
			runs = append(runs, p.run)
		}
	}
	return runs
}

// ErrNoRun means that the named run has no checkpoint, or that the name matches several runs.
var ErrNoRun = errors.New("no such run")

// Find returns the ID of the run that name refers to. name is either a run ID, or the name (Meta.Job) of a job that
// has written checkpoints of the run.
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
		return "", fmt.Errorf("%s: %w as %s: gorun checkpoints lists the existing runs", a.address, ErrNoRun, name)
	case 1:
		return names[0], nil
	}
	return "", fmt.Errorf("%s: %w: jobs named %s belong to runs %s: specify one of these runs", a.address, ErrNoRun, name, strings.Join(names, " and "))
}

// Shared reports whether the archive has checkpoints that belong to a run other than run.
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

// setAside preserves another run's checkpoint of the same step before the manifest next is published. If the step's
// manifest.json belongs to a different run, setAside copies it to a file named after that run.
func (a *Archive) setAside(ctx context.Context, next manifest) error {
	raw, err := a.rawManifest(ctx, next.Step, manifestName)
	if err != nil {
		return err
	}
	was, err := decodeManifest(raw)
	if err != nil || was.lineage() == next.lineage() {
		return nil // a corrupt manifest is not worth keeping
	}
	b, err := newBlob(ctx, raw)
	if err != nil {
		return err
	}
	return a.store.put(ctx, objectName(next.Step, asideName(was.lineage())), b)
}

// created returns the creation time to record in a new manifest.
func created(now time.Time) time.Time { return now.UTC().Truncate(time.Millisecond) }

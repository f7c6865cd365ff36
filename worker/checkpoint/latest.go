package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"
)

// candidate is a possible checkpoint that a listing of the archive found: the name of a manifest that has not been
// read yet, and the objects in its step directory.
type candidate struct {
	step    int
	file    string // the manifest's name; "" if there is none
	objects []object
}

// has reports whether the step directory contains file.
func (c candidate) has(file string) bool {
	return slices.ContainsFunc(c.objects, func(o object) bool { return o.name == objectName(c.step, file) })
}

func (c candidate) equal(o candidate) bool {
	return c.step == o.step && c.file == o.file && slices.Equal(c.objects, o.objects)
}

// candidates lists the archive and returns its possible checkpoints, highest step first. There is one for each
// manifest, and one for each step that has files but no manifest. loose holds the objects outside step directories.
func (a *Archive) candidates(ctx context.Context) (found []candidate, loose []object, err error) {
	objects, err := a.store.list(ctx)
	if err != nil {
		return nil, nil, a.failedReading(ctx, err)
	}
	at := map[int]int{}
	for _, o := range objects {
		step, _, ok := parseObject(o.name)
		if !ok {
			loose = append(loose, o)
			continue
		}
		i, known := at[step]
		if !known {
			i = len(found)
			at[step] = i
			found = append(found, candidate{step: step})
		}
		found[i].objects = append(found[i].objects, o)
	}
	slices.SortFunc(found, func(a, b candidate) int { return cmp.Compare(b.step, a.step) })
	var all []candidate
	for _, c := range found {
		n := len(all)
		for _, o := range c.objects {
			if _, file, _ := parseObject(o.name); isManifest(file) {
				all = append(all, candidate{c.step, file, c.objects})
			}
		}
		if len(all) == n {
			all = append(all, c)
		}
		slices.SortStableFunc(all[n:], func(a, b candidate) int { // manifest.json is the newer one
			return cmp.Compare(len(a.file), len(b.file))
		})
	}
	return all, loose, nil
}

func (a *Archive) failedReading(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
		return err
	}
	return &IOError{What: "checkpoints in " + a.address, Err: err}
}

// Found is a checkpoint that was read and verified.
type Found struct {
	Meta    Meta
	Tensors []Tensor
	Path    string
	Skipped []error // one error for each newer checkpoint that was skipped

	file      string    // name of its manifest
	lastOrder time.Time // latest order timestamp among all checkpoints in the archive
}

// Latest reads the newest valid checkpoint of a run. If run is "", it uses the run that published most recently.
//
// If there are no checkpoints, the error wraps ErrNone. If none of them is usable, it wraps the error of the
// newest. A checkpoint from a newer gorun stops the search with ErrNewer, because resuming from an older checkpoint
// would lose its progress. Found.Skipped is set even on error.
func (a *Archive) Latest(ctx context.Context, run string) (Found, error) {
	return a.search(ctx, run, a.load)
}

// Stream is like Latest, for a state that may not fit in memory. It passes the checkpoint to take piece by piece,
// and the returned tensors have no data. If take returns an error, Stream stops.
//
// Pieces are delivered before their file is verified. If a checkpoint turns out to be corrupt, Stream continues
// with all pieces of an older one. The caller must not use the data until Stream has succeeded.
func (a *Archive) Stream(ctx context.Context, run string, take func(Piece) error) (Found, error) {
	return a.search(ctx, run, func(ctx context.Context, p published) (Meta, []Tensor, error) { return a.stream(ctx, p, take) })
}

// readFunc reads one checkpoint.
type readFunc func(context.Context, published) (Meta, []Tensor, error)

func (a *Archive) search(ctx context.Context, run string, read readFunc) (Found, error) {
	// A writer may remove checkpoints during the search. The listing is then stale, and a new listing contains a
	// newer checkpoint.
	const relists = 16
	var before []candidate
	for try := 1; ; try++ {
		found, _, err := a.candidates(ctx)
		if err != nil {
			return Found{}, err
		}
		f, stale, err := a.latest(ctx, run, found, read)
		if errors.Is(err, ErrNone) && (try == 1 || !slices.EqualFunc(found, before, candidate.equal)) {
			stale = true // a listing is not an atomic snapshot
		}
		if !stale || try == relists {
			return f, err
		}
		before = found
	}
}

func (a *Archive) latest(ctx context.Context, run string, found []candidate, read readFunc) (f Found, stale bool, err error) {
	var usable int
	var reason error
	all, latest := a.published(ctx, found), run == ""
	if ctx.Err() != nil {
		return f, false, context.Cause(ctx)
	}
	if latest {
		run = latestRun(all)
	}
	of := inRun(all, run)
	f.Skipped = unreadable(all, of, run, !latest)
	for _, p := range of {
		if p.file == "" {
			if latest {
				f.Skipped = append(f.Skipped, fmt.Errorf("%s: it has no %s: it was not completed", stepName(p.step), manifestName))
			}
			continue
		}
		if p.manifest.superseded(of) {
			f.Skipped = append(f.Skipped, fmt.Errorf("%s: its ranks had lost the launcher, and the run has continued without them", stepName(p.step)))
			continue
		}
		f.Meta, f.Tensors, err = read(ctx, p)
		switch {
		case err == nil:
			f.Path, f.file, f.lastOrder = a.path(p.step), p.file, lastOrder(all)
			return f, false, nil
		case ctx.Err() != nil, errors.As(err, new(callbackError)):
			return f, false, err
		case errors.Is(err, ErrNewer) && !errors.Is(err, ErrDamaged):
			return f, stale, fmt.Errorf("%s: %w", a.address, err)
		}
		if _, _, gone := a.store.stat(ctx, objectName(p.step, p.file)); errors.Is(gone, fs.ErrNotExist) || errors.Is(err, errChanged) {
			stale = true
		}
		usable++
		if usable == 1 {
			reason = err
		}
		f.Skipped = append(f.Skipped, err)
	}
	if usable == 0 {
		return f, stale, fmt.Errorf("%s: %w", a.address, ErrNone)
	}
	if latest && slices.ContainsFunc(all, func(p published) bool { return p.known() && !p.manifest.of(run) }) {
		return f, stale, fmt.Errorf("%s: none of %d checkpoints of the latest run, %s, can be used (other runs exist): %w",
			a.address, usable, run, reason)
	}
	return f, stale, fmt.Errorf("%s: none of %d checkpoints can be used: %w", a.address, usable, reason)
}

// errChanged means that a checkpoint was replaced by another of the same step while it was being read.
var errChanged = errors.New("replaced while it was being read")

// Read reads and verifies the checkpoint of a step. Errors begin with the checkpoint's name. If several runs have
// published that step, Read uses the most recent one.
func (a *Archive) Read(ctx context.Context, step int) (Meta, []Tensor, error) {
	p := published{candidate: candidate{step: step, file: manifestName}}
	p.manifest, p.err = a.manifest(ctx, step)
	if errors.Is(p.err, errMissing) { // another run's manifest may remain
		if found, _, err := a.candidates(ctx); err == nil {
			found = slices.DeleteFunc(found, func(c candidate) bool { return c.step != step || c.file == "" })
			for _, other := range a.published(ctx, found) {
				p = other
				break
			}
		}
	}
	return a.load(ctx, p)
}

// manifest reads the manifest.json of a step.
func (a *Archive) manifest(ctx context.Context, step int) (manifest, error) {
	return a.manifestAt(ctx, step, manifestName)
}

// manifestAt reads the named manifest of a step. For a newer format, it returns the fields that it can decode along
// with the error.
func (a *Archive) manifestAt(ctx context.Context, step int, file string) (manifest, error) {
	raw, err := a.rawManifest(ctx, step, file)
	if err != nil {
		return manifest{}, missing(file, err)
	}
	m, err := decodeManifest(raw)
	if err == nil && m.Step != step {
		m, err = manifest{}, fmt.Errorf("is for step %d: %w", m.Step, ErrDamaged)
	}
	if err != nil {
		return m, fmt.Errorf("%s: %w", file, err)
	}
	return m, nil
}

func (a *Archive) rawManifest(ctx context.Context, step int, file string) ([]byte, error) {
	r, _, err := a.store.get(ctx, objectName(step, file))
	if err != nil {
		return nil, err
	}
	defer r.Close() // only read from
	return io.ReadAll(io.LimitReader(r, maxManifest+1))
}

var errMissing = fmt.Errorf("is missing: %w", ErrDamaged)

func missing(what string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w", what, errMissing)
	}
	return &IOError{What: what, Err: err}
}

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

// candidate is a checkpoint that a store may have: a manifest, and what is there of its step.
type candidate struct {
	step    int
	file    string // the manifest's name; "" where there is none
	objects []object
}

// has says whether a file is there.
func (c candidate) has(file string) bool {
	return slices.ContainsFunc(c.objects, func(o object) bool { return o.name == objectName(c.step, file) })
}

func (c candidate) equal(o candidate) bool {
	return c.step == o.step && c.file == o.file && slices.Equal(c.objects, o.objects)
}

// candidates lists the steps of which there is anything, the highest first, once for each of their
// manifests, and objects that are of none.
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

// Found is a checkpoint that was read.
type Found struct {
	Meta    Meta
	Tensors []Tensor
	Path    string
	Skipped []error // why newer ones were passed over, a line each

	file      string    // its manifest
	lastOrder time.Time // of all checkpoints in the archive
}

// Latest reads the newest checkpoint that verifies, among those of a run or, where run is "", of
// the run that has published last. Without any checkpoint err is ErrNone; where there are some but none can be used, err
// wraps the reason of the newest. One that a newer gorun wrote ends the search with ErrNewer:
// going on from an older one would drop what it holds. Skipped is filled in any case.
func (a *Archive) Latest(ctx context.Context, run string) (Found, error) {
	return a.search(ctx, run, a.load)
}

// Stream is Latest for a state that need not fit into memory. It hands the checkpoint to take piece by
// piece, and the tensors that it returns have no bytes. An error of take ends it.
//
// Pieces come before their file is verified. Where a checkpoint turns out to be damaged, all pieces
// of an older one follow. So what was taken may be used only after Stream has succeeded.
func (a *Archive) Stream(ctx context.Context, run string, take func(Piece) error) (Found, error) {
	return a.search(ctx, run, func(ctx context.Context, p published) (Meta, []Tensor, error) { return a.stream(ctx, p, take) })
}

// reading reads one checkpoint.
type reading func(context.Context, published) (Meta, []Tensor, error)

func (a *Archive) search(ctx context.Context, run string, read reading) (Found, error) {
	// A writer may take checkpoints away while this reads: then the list is old, and the
	// newer list has something newer in it.
	const relists = 16
	var before []candidate
	for try := 1; ; try++ {
		found, _, err := a.candidates(ctx)
		if err != nil {
			return Found{}, err
		}
		f, stale, err := a.latest(ctx, run, found, read)
		if errors.Is(err, ErrNone) && (try == 1 || !slices.EqualFunc(found, before, candidate.equal)) {
			stale = true // a list is not of one moment
		}
		if !stale || try == relists {
			return f, err
		}
		before = found
	}
}

func (a *Archive) latest(ctx context.Context, run string, found []candidate, read reading) (f Found, stale bool, err error) {
	var usable int
	var reason error
	all, latest := a.published(ctx, found), run == ""
	if ctx.Err() != nil {
		return f, false, context.Cause(ctx)
	}
	if latest {
		run = latestRun(all)
	}
	of := among(all, run)
	f.Skipped = unreadable(all, of, run, !latest)
	for _, p := range of {
		if p.file == "" {
			if latest {
				f.Skipped = append(f.Skipped, fmt.Errorf("%s: it has no %s: it was not completed", stepName(p.step), manifestName))
			}
			continue
		}
		f.Meta, f.Tensors, err = read(ctx, p)
		switch {
		case err == nil:
			f.Path, f.file, f.lastOrder = a.path(p.step), p.file, lastOrder(all)
			return f, false, nil
		case ctx.Err() != nil, errors.As(err, new(notTaken)):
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
		return f, stale, fmt.Errorf("%s: none of %d checkpoints of run %s, the latest, can be used (there are others): %w", a.address, usable, run, reason)
	}
	return f, stale, fmt.Errorf("%s: none of %d checkpoints can be used: %w", a.address, usable, reason)
}

// errChanged is for a checkpoint that was replaced by another of the same step while it was read.
var errChanged = errors.New("replaced meanwhile")

// Read reads the checkpoint of a step and verifies every byte of it. Errors begin with its
// name. Where several runs have published that step, it is the latest of them.
func (a *Archive) Read(ctx context.Context, step int) (Meta, []Tensor, error) {
	p := published{candidate: candidate{step: step, file: manifestName}}
	p.manifest, p.err = a.manifest(ctx, step)
	if errors.Is(p.err, errMissing) { // another run's may be left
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

// manifest reads that of a step.
func (a *Archive) manifest(ctx context.Context, step int) (manifest, error) {
	return a.manifestAt(ctx, step, manifestName)
}

// manifestAt reads a manifest of a step. What it says of a newer format comes with an error.
func (a *Archive) manifestAt(ctx context.Context, step int, file string) (manifest, error) {
	raw, err := a.rawManifest(ctx, step, file)
	if err != nil {
		return manifest{}, missing(file, err)
	}
	m, err := decodeManifest(raw)
	if err == nil && m.Step != step {
		m, err = manifest{}, fmt.Errorf("says step %d: %w", m.Step, ErrDamaged)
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

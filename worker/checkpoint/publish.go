package checkpoint

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
)

// A Sum is the size and checksum of a checkpoint file that a rank has written. It is all that the publishing rank
// needs to list the file in the manifest.
type Sum struct {
	Bytes  int64
	SHA256 [sha256.Size]byte
}

func (s Sum) name(number, of int, run string, generation uint64) string {
	return partName{number, of, run, generation, hex.EncodeToString(s.SHA256[:])[:sumDigits]}.String()
}

// Files returns the number of checkpoint files that the shard is written to.
func (s *Shard) Files() int { return len(s.parts) }

// put durably writes the files of a shard. data holds the bytes of its tensors, in order. On error, sums covers the
// files that were already written.
func (a *Archive) put(ctx context.Context, try Try, s *Shard, data [][]byte) (sums []Sum, err error) {
	if !validRun(try.Run) {
		return nil, fmt.Errorf("%s: %q is not a valid run name", a.what(try.Step), try.Run)
	}
	defer func() { err = a.failed(ctx, try.Step, s.bytes, err) }()
	for _, p := range s.parts {
		b, err := newBlob(ctx, append([][]byte{p.header}, data[:len(p.data)]...)...)
		if err != nil {
			return sums, err
		}
		data = data[len(p.data):]
		sum := Sum{b.bytes, b.sum}
		if err := a.store.put(ctx, objectName(try.Step, sum.name(p.number, s.of, try.Run, try.Generation)), b); err != nil {
			return sums, err
		}
		sums = append(sums, sum)
		a.written.Add(sum.Bytes)
	}
	return sums, nil
}

// Written returns the total size of the checkpoint files that this Archive has made durable.
func (a *Archive) Written() int64 { return a.written.Load() }

// live returns the shard's data without copying it, so the slices change as training continues.
func (s *Shard) live() (data [][]byte) {
	for _, p := range s.parts {
		data = append(data, p.data...)
	}
	return data
}

// Publish commits a checkpoint by writing its manifest, and returns its path. All ranks must have written their
// files, and sums must be in rank order. An existing checkpoint of the same step is replaced. On success the
// checkpoint is durable. On any error, older checkpoints are unaffected.
//
// The callback current must return an error if the job has continued with a new set of ranks, without this writer.
// Publish then aborts.
func (a *Archive) Publish(ctx context.Context, m Meta, sums []Sum, current func(ctx context.Context) error) (path string, err error) {
	if m.Step < 0 {
		return "", fmt.Errorf("%s: the step must not be negative", a.what(m.Step))
	}
	out := manifest{
		Format: formatReplicated, Job: m.Job, Run: m.Run, Generation: m.Generation, Ranks: m.Ranks,
		Step: m.Step, Epoch: m.Epoch, Seed: m.Seed, Model: m.Model, Extra: m.Extra,
		Created: created(time.Now()),
	}
	if m.Divided {
		out.Format = format
	}
	a.locate(ctx, &out, m)
	for i, s := range sums {
		name := s.name(i+1, len(sums), m.Run, m.Generation)
		out.Files = append(out.Files, fileSum{Name: name, Bytes: s.Bytes, SHA256: hex.EncodeToString(s.SHA256[:])})
	}
	defer func() { err = a.failed(ctx, m.Step, out.bytes(), err) }()
	for _, f := range out.Files {
		name := objectName(m.Step, f.Name)
		size, _, err := a.store.stat(ctx, name)
		if errors.Is(err, fs.ErrNotExist) && !remote(a.address) {
			return "", errNotShared(a.address, name)
		}
		if err == nil && size != f.Bytes {
			err = fmt.Errorf("%s has %d bytes, but its rank wrote %d: %w", name, size, f.Bytes, ErrDamaged)
		}
		if err != nil {
			return "", err
		}
	}
	text, err := encodeManifest(out)
	if err != nil {
		return "", err
	}
	if len(text) > maxManifest {
		return "", fmt.Errorf("its %s would have %d bytes, the limit is %d: put less into Extra", manifestName, len(text), maxManifest)
	}
	b, err := newBlob(ctx, text)
	if err != nil {
		return "", err
	}
	switch {
	case out.unconfirmed():
		err = a.publishUnconfirmed(ctx, out, b)
	case out.ofArrayTask():
		err = a.publishTwice(ctx, out, b, current)
	default:
		err = a.replaceManifest(ctx, out, b, current)
	}
	if err != nil {
		return "", err
	}
	a.mu.Lock()
	a.lineage = out.lineage()
	claims := a.ofJob
	a.mu.Unlock()
	if claims {
		a.store.claim(ctx, claim{holder: m.Run, writer: m.Run, step: m.Step, file: manifestName})
	}
	return a.path(m.Step), nil
}

func (m manifest) ofArrayTask() bool { return m.Extra[manifestnote.ArrayTask] != "" }

// publishTwice stores m, whose encoding is b, under its run's name, and then as manifest.json. If several jobs
// publish a step at the same moment, only one gets manifest.json, and it has not set the others aside.
func (a *Archive) publishTwice(ctx context.Context, m manifest, b blob, current func(context.Context) error) error {
	name := objectName(m.Step, asideName(m.lineage()))
	_, was, err := a.store.stat(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := a.store.publish(ctx, name, was, b, current); err != nil {
		return err
	}
	_ = a.replaceManifest(ctx, m, b, current) // the checkpoint is durable without it
	return nil
}

// replaceManifest stores m, whose encoding is b, as the manifest.json of its step.
func (a *Archive) replaceManifest(ctx context.Context, m manifest, b blob, current func(context.Context) error) error {
	name := objectName(m.Step, manifestName)
	_, was, err := a.store.stat(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		if err := a.setAside(ctx, m); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := a.store.publish(ctx, name, was, b, current); err != nil {
		return err
	}
	if was := objectName(m.Step, asideName(m.lineage())); !m.ofArrayTask() && a.has(ctx, was) {
		_ = a.store.remove(ctx, was) // on failure readers skip it
	}
	return nil
}

// locate completes a new manifest (out). It records the run that the checkpoint belongs to, and its place in the
// order of publication.
func (a *Archive) locate(ctx context.Context, out *manifest, m Meta) {
	found, _, _ := a.candidates(ctx) // a failed listing must not prevent the checkpoint
	all := a.published(ctx, found)
	a.mu.Lock()
	defer a.mu.Unlock()
	if out.unconfirmed() {
		out.placeUnconfirmed(all, a.resumed)
	} else {
		out.placeAfter(all)
	}
	if len(all) == 0 && a.lineage != "" && m.Lineage != "" {
		m.Lineage = a.lineage // it may have forked
	}
	if lineage := lineageFor(m, all, a.resumed); lineage != m.Run {
		out.note(lineageKey, lineage)
	}
}

func (a *Archive) has(ctx context.Context, name string) bool {
	_, _, err := a.store.stat(ctx, name)
	return err == nil
}

func (a *Archive) what(step int) string {
	return fmt.Sprintf("checkpoint of step %d in %s", step, a.address)
}

// failed adds context to a write error and wraps it in an IOError. ErrFenced and cancellation are not storage
// failures, so they get only the context.
func (a *Archive) failed(ctx context.Context, step int, bytes int64, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrFenced), ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
		return fmt.Errorf("%s: %w", a.what(step), err)
	}
	return &IOError{What: a.what(step), Bytes: bytes, Err: err}
}

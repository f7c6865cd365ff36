package checkpoint

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

// maxPieceBytes is the size of the buffer through which files are read.
const maxPieceBytes = 1 << 20

// callbackError wraps an error from the callback that receives the pieces. It does not indicate a bad checkpoint.
type callbackError struct{ error }

func (e callbackError) Unwrap() error { return e.error }

// load reads a checkpoint into memory.
func (a *Archive) load(ctx context.Context, p published) (Meta, []Tensor, error) {
	w := assembler{}
	meta, tensors, err := a.stream(ctx, p, w.take)
	for i, t := range tensors {
		tensors[i].Data.Bytes = w[t.Name].Data.Bytes
	}
	return meta, tensors, err
}

// stream passes all pieces of a checkpoint to take, and returns its tensors without data.
func (a *Archive) stream(ctx context.Context, p published, take func(Piece) error) (Meta, []Tensor, error) {
	var tensors []Tensor
	err := p.err
	if err == nil {
		tensors, err = a.files(ctx, p.file, p.manifest, take)
	}
	if err != nil {
		return Meta{}, nil, fmt.Errorf("%s: %w", stepName(p.step), err)
	}
	return p.manifest.meta(), tensors, nil
}

// files reads and verifies all files of a manifest, in order. It first checks every file's size against the
// manifest, because those sizes bound the memory that the tensors can use.
func (a *Archive) files(ctx context.Context, file string, m manifest, take func(Piece) error) (tensors []Tensor, err error) {
	for _, f := range m.Files {
		if err == nil {
			err = a.checkSize(ctx, m.Step, f)
		}
	}
	r := reader{coverage: coverage{left: m.bytes()}, buffer: aligned(min(maxPieceBytes, m.bytes())), take: take}
	for _, f := range m.Files {
		if err == nil {
			err = a.file(ctx, m.Step, f, &r)
		}
	}
	if err == nil {
		if tensors, err = r.end(); err == nil {
			return tensors, nil
		}
		err = fmt.Errorf("%w: %w", err, ErrDamaged)
	}
	if now, e := a.manifestAt(ctx, m.Step, file); e == nil && now.Files[0].Name != m.Files[0].Name {
		return nil, fmt.Errorf("%w: %w", errChanged, err)
	}
	return nil, err
}

// checkSize verifies that a file has the size that the manifest records.
func (a *Archive) checkSize(ctx context.Context, step int, want fileSum) error {
	size, _, err := a.store.stat(ctx, objectName(step, want.Name))
	if err != nil {
		return missing(want.Name, err)
	}
	if size >= 0 && size != want.Bytes {
		return fmt.Errorf("%s: %d bytes, the manifest says %d: %w", want.Name, size, want.Bytes, ErrDamaged)
	}
	return nil
}

func (a *Archive) file(ctx context.Context, step int, want fileSum, into *reader) error {
	f, size, err := a.store.get(ctx, objectName(step, want.Name))
	if err != nil {
		return missing(want.Name, err)
	}
	defer f.Close()                      // only read from
	if size >= 0 && size != want.Bytes { // a chunked or compressed response has no size; the digest covers it
		return fmt.Errorf("%s: %d bytes, the manifest says %d: %w", want.Name, size, want.Bytes, ErrDamaged)
	}
	hash := sha256.New()
	r := io.TeeReader(&contextReader{ctx, f}, hash)
	if err = into.read(r, want.Bytes); errors.As(err, new(callbackError)) {
		return err
	}
	if _, e := io.Copy(io.Discard, r); e != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return &IOError{What: want.Name, Err: e}
	}
	// Report a checksum mismatch first, because a decoding error would only be its symptom.
	if got := hex.EncodeToString(hash.Sum(nil)); got != want.SHA256 {
		return fmt.Errorf("%s: SHA-256 differs (%.8s…, the manifest says %.8s…): %w", want.Name, got, want.SHA256, ErrDamaged)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", want.Name, err, ErrDamaged)
	}
	return nil
}

// reader decodes the files of one checkpoint and passes their tensor data to take, one buffer at a time.
type reader struct {
	coverage
	buffer []byte
	take   func(Piece) error
}

// read reads a file of size bytes and passes its pieces to r.take.
func (r *reader) read(file io.Reader, size int64) error {
	entries, metadata, err := readHeader(file, size)
	if err != nil {
		return err
	}
	pieces, err := r.add(entries, metadata)
	if err != nil {
		return err
	}
	for _, i := range dataOrder(entries) {
		p := pieces[i]
		for left := entries[i].end - entries[i].begin; left > 0; left -= int64(len(p.Data.Bytes)) {
			p.Data.Bytes = r.buffer[:min(left, int64(len(r.buffer)))]
			if _, err := io.ReadFull(file, p.Data.Bytes); err != nil {
				return fmt.Errorf("tensor %q: %w", p.Name, err)
			}
			if err := r.take(p); err != nil {
				return callbackError{err}
			}
			p.At += p.Data.Len()
		}
	}
	return nil
}

// contextReader fails once its context is canceled.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (e *contextReader) Read(p []byte) (int, error) {
	if e.ctx.Err() != nil {
		return 0, context.Cause(e.ctx)
	}
	return e.r.Read(p)
}

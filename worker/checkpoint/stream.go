package checkpoint

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

// mostPiece is how many bytes of a file are in memory at once.
const mostPiece = 1 << 20

// notTaken is the error of who was handed a piece. It says nothing of the checkpoint.
type notTaken struct{ error }

func (e notTaken) Unwrap() error { return e.error }

// load reads a checkpoint into memory.
func (a *Archive) load(ctx context.Context, p published) (Meta, []Tensor, error) {
	w := wholes{}
	meta, tensors, err := a.stream(ctx, p, w.take)
	for i, t := range tensors {
		tensors[i].Data.Bytes = w[t.Name].Data.Bytes
	}
	return meta, tensors, err
}

// stream hands all pieces of a checkpoint to take, and returns its tensors without their bytes.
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

// files reads all files of a manifest, verified, one after the other. None is read before all are
// known to be as long as it says, because that bounds the memory that its tensors take.
func (a *Archive) files(ctx context.Context, file string, m manifest, take func(Piece) error) (tensors []Tensor, err error) {
	for _, f := range m.Files {
		if err == nil {
			err = a.sized(ctx, m.Step, f)
		}
	}
	r := reader{ledger: ledger{left: m.bytes()}, room: aligned(min(mostPiece, m.bytes())), take: take}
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

// sized is whether a file is as long as the manifest says.
func (a *Archive) sized(ctx context.Context, step int, want fileSum) error {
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
	r := io.TeeReader(&ending{ctx, f}, hash)
	if err = into.read(r, want.Bytes); errors.As(err, new(notTaken)) {
		return err
	}
	if _, e := io.Copy(io.Discard, r); e != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return &IOError{What: want.Name, Err: e}
	}
	// The digest speaks first: what decoding stumbled over is only its consequence.
	if got := hex.EncodeToString(hash.Sum(nil)); got != want.SHA256 {
		return fmt.Errorf("%s: SHA-256 differs (%.8s…, the manifest says %.8s…): %w", want.Name, got, want.SHA256, ErrDamaged)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", want.Name, err, ErrDamaged)
	}
	return nil
}

// reader turns the files of one checkpoint into pieces.
type reader struct {
	ledger
	room []byte
	take func(Piece) error
}

// read goes through a file of size bytes.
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
			p.Data.Bytes = r.room[:min(left, int64(len(r.room)))]
			if _, err := io.ReadFull(file, p.Data.Bytes); err != nil {
				return fmt.Errorf("tensor %q: %w", p.Name, err)
			}
			if err := r.take(p); err != nil {
				return notTaken{err}
			}
			p.At += p.Data.Len()
		}
	}
	return nil
}

// ending is a reader that ends with its context.
type ending struct {
	ctx context.Context
	r   io.Reader
}

func (e *ending) Read(p []byte) (int, error) {
	if e.ctx.Err() != nil {
		return 0, context.Cause(e.ctx)
	}
	return e.r.Read(p)
}

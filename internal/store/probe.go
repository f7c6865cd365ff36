package store

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/store/credentials"
)

// probeWithin bounds Probe.
const probeWithin = 2 * time.Second

// Probe finds out whether the store refuses writes, by putting an empty object and deleting it.
// A store that is slow or unreachable may be back when it is needed, so that is no error.
func (b *Bucket) Probe(ctx context.Context, name string) error {
	if _, err := b.source.Get(ctx); errors.Is(err, credentials.ErrDenied) { // a new identity may take a minute
		return fmt.Errorf("%w: %w", err, ErrRefused)
	}
	ctx, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	if err := b.Put(ctx, name, Body{SHA256: sha256.Sum256(nil)}); errors.Is(err, ErrRefused) {
		return err
	}
	_ = b.Delete(ctx, name) // else the next probe does
	return nil
}

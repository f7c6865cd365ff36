package store

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/storage/store/credentials"
)

// probeTimeout limits the write test of Probe.
const probeTimeout = 2 * time.Second

// Probe checks whether the store rejects writes, by storing and deleting an empty object. A slow or unreachable
// store is not an error, because it may recover before it is needed.
func (b *Bucket) Probe(ctx context.Context, name string) error {
	// Outside the timeout: a new identity may take a minute to propagate.
	if _, err := b.source.Get(ctx); errors.Is(err, credentials.ErrDenied) {
		return fmt.Errorf("%w: %w", err, ErrRefused)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := b.Put(ctx, name, Body{SHA256: sha256.Sum256(nil)}); errors.Is(err, ErrRefused) {
		return err
	}
	_ = b.Delete(ctx, name) // on failure, the next probe deletes it
	return nil
}

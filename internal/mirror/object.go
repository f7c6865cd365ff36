package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
)

// Resolve is text as a path or as an address of a store. It refuses other schemes.
func Resolve(text string) (string, error) { return location.Path(text), location.CheckStore(text) }

// Body is bytes as a store takes them.
func Body(text []byte) store.Body {
	return store.Body{Pieces: [][]byte{text}, Bytes: int64(len(text)), SHA256: sha256.Sum256(text)}
}

// Read is a small object's bytes.
func Read(ctx context.Context, b *store.Bucket, name string) ([]byte, error) {
	const most = 64 << 20
	r, size, err := b.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer r.Close() // only read from
	if size > most {
		return nil, fmt.Errorf("%s has %d bytes, want %d at most", name, size, most)
	}
	text, err := io.ReadAll(io.LimitReader(r, most+1)) // a compressed object has no size beforehand
	if len(text) > most {
		return nil, fmt.Errorf("%s has more than %d bytes", name, most)
	}
	return text, err
}

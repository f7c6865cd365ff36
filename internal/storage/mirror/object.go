package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// Resolve validates a data location that the user gave, and converts a file:///PATH URL to its path. Local paths
// and object store URLs are returned unchanged. Any other URL is an error.
func Resolve(text string) (string, error) { return location.Path(text), location.CheckStore(text) }

// Body returns the store.Body for uploading text.
func Body(text []byte) store.Body {
	return store.Body{Pieces: [][]byte{text}, Bytes: int64(len(text)), SHA256: sha256.Sum256(text)}
}

// Read returns the contents of a small object.
func Read(ctx context.Context, b *store.Bucket, name string) ([]byte, error) {
	const most = 64 << 20
	r, size, err := b.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer r.Close() // read-only
	if size > most {
		return nil, fmt.Errorf("%s has %d bytes, want %d at most", name, size, most)
	}
	text, err := io.ReadAll(io.LimitReader(r, most+1)) // the size of a compressed object is not known in advance
	if len(text) > most {
		return nil, fmt.Errorf("%s has more than %d bytes", name, most)
	}
	return text, err
}

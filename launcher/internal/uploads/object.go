package uploads

import (
	"context"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// Check validates an object store URL and its settings without sending requests. If isFile is set, the URL must name
// a single object rather than a prefix.
func Check(address string, isFile bool, lookup Lookup) error {
	if _, name := mirror.Split(address); isFile && name == "" {
		return fmt.Errorf("%s: %w", address, errIsDirectory)
	}
	b, err := store.Open(address, lookup)
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	b.Close()
	return nil
}

var errIsDirectory = errors.New("is a directory, want a file")

// Probe checks that the object at address could be written. It writes under another name, because programs may be
// waiting for that object to appear.
func Probe(ctx context.Context, address string, lookup Lookup) error {
	prefix, name := mirror.Split(address)
	b, err := store.Open(prefix, lookup)
	if err != nil {
		return err
	}
	defer b.Close()
	return b.Probe(ctx, "."+name+".probe")
}

// Put replaces the object at address with data.
func Put(ctx context.Context, address string, data []byte, lookup Lookup) error {
	prefix, name := mirror.Split(address)
	if name == "" {
		return errIsDirectory
	}
	b, err := store.Open(prefix, lookup)
	if err != nil {
		return err
	}
	defer b.Close()
	return b.Put(ctx, name, mirror.Body(data))
}

package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content/oci"
	"oras.land/oras-go/v2/errdef"

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Push verifies the bundle in dir, uploads it with its signature, and tags it. It returns the manifest's digest.
// Blobs that the registry already has are skipped.
func Push(ctx context.Context, dir string, trusted signature.Keys, to *Repository) (digest string, err error) {
	if to.ref.ValidateReferenceAsDigest() == nil {
		return "", fmt.Errorf("%v: pushing needs a tag: want HOST/NAME:TAG", to)
	}
	contents, err := signature.Verify(dir, trusted)
	if err != nil {
		return "", err
	}
	if err := bundle.AddSignature(dir, contents); err != nil {
		return "", err
	}
	a, err := pack(dir, contents)
	if err != nil {
		return "", fmt.Errorf("bundle %s: %w", dir, err)
	}
	return to.upload(ctx, a, to.ref.Reference)
}

// PushImage uploads the only image of an OCI layout and returns the digest of its manifest.
func PushImage(ctx context.Context, layout, tag string, to *Repository) (digest string, err error) {
	if to.ref.ValidateReferenceAsDigest() == nil {
		return "", fmt.Errorf("%v: pushing needs a tag: want HOST/NAME:TAG", to)
	}
	store, err := oci.NewFromFS(ctx, os.DirFS(layout))
	if err != nil {
		return "", fmt.Errorf("%s: %w", layout, err)
	}
	return to.upload(ctx, store, tag)
}

// upload copies an artifact or image from a local OCI store to the registry, under r's tag, and returns the
// manifest's digest. name is its reference in the local store.
func (r *Repository) upload(ctx context.Context, from oras.ReadOnlyTarget, name string) (digest string, err error) {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	root, err := oras.Copy(ctx, watchedTarget{from, watch}, name, r.remote, r.ref.Reference, oras.DefaultCopyOptions)
	if err != nil {
		return "", r.explain(ctx, err)
	}
	return root.Digest.String(), nil
}

// Resolve returns the artifact's manifest for any reference.
func (a *artifact) Resolve(context.Context, string) (ocispec.Descriptor, error) { return a.root, nil }

// Exists reports whether the artifact contains a blob.
func (a *artifact) Exists(_ context.Context, d ocispec.Descriptor) (bool, error) {
	_, text := a.texts[d.Digest]
	_, file := a.files[d.Digest]
	return text || file, nil
}

// Fetch opens a blob. The registry verifies its digest.
func (a *artifact) Fetch(_ context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
	if text, ok := a.texts[d.Digest]; ok {
		return io.NopCloser(bytes.NewReader(text)), nil
	}
	file, ok := a.files[d.Digest]
	if !ok {
		return nil, fmt.Errorf("%s: %w", d.Digest, errdef.ErrNotFound)
	}
	return os.Open(file)
}

// watchedTarget wraps the source of an OCI copy so that every read resets a watchdog's stall timer.
type watchedTarget struct {
	oras.ReadOnlyTarget
	watchdog *transfer.Watchdog
}

// Fetch opens a blob of the wrapped target. Each read from the blob resets the watchdog's stall timer.
func (w watchedTarget) Fetch(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
	blob, err := w.ReadOnlyTarget.Fetch(ctx, d)
	if err != nil {
		return nil, err
	}
	return w.watchdog.Watch(blob), nil
}

// errStalled is the cancellation cause of a transfer that has made no progress.
var errStalled = errors.New("the registry transfer has made no progress for a minute: try again")

package registry

import (
	"context"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content/oci"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// PullImage downloads the Linux container image for an architecture into a new OCI layout. It verifies all digests.
func PullImage(ctx context.Context, from *Repository, architecture, layout string) error {
	store, err := oci.NewWithContext(ctx, layout)
	if err != nil {
		return err
	}
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	options := oras.DefaultCopyOptions
	options.WithTargetPlatform(&ocispec.Platform{OS: "linux", Architecture: architecture})
	if _, err := oras.Copy(ctx, watchedTarget{from.remote, watch}, from.ref.Reference, store, "base", options); err != nil {
		return from.explain(ctx, err)
	}
	return nil
}

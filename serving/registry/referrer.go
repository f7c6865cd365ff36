package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// ErrNotFound is wrapped by errors for a tag or digest that the registry does not have.
var ErrNotFound = errdef.ErrNotFound

// ErrNoReferrer is returned for a registry artifact that does not have the form that Attach creates.
var ErrNoReferrer = errors.New("no referrer of that type")

// maxTags limits the number of tags that [Repository.Tags] reads from a registry.
const maxTags = 1 << 20

// At returns a Repository for another tag or digest in the same repository.
func (r *Repository) At(reference string) *Repository {
	other := *r
	other.ref.Reference = reference
	return &other
}

// Reference returns the tag or digest that r refers to, without the host and repository name.
func (r *Repository) Reference() string { return r.ref.Reference }

// Path returns the repository's name without the registry host. It is the same on a mirror.
func (r *Repository) Path() string { return r.ref.Repository }

// Digest returns the digest of the manifest that the reference currently points to.
func (r *Repository) Digest(ctx context.Context) (string, error) {
	d, err := r.remote.Resolve(ctx, r.ref.Reference)
	if err != nil {
		return "", r.explain(ctx, err)
	}
	return d.Digest.String(), nil
}

// Signed reports whether the bundle has a signature. It does not verify the signature; Pull does.
func (r *Repository) Signed(ctx context.Context) (bool, error) {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	_, m, err := r.manifest(ctx, watch)
	return slices.ContainsFunc(m.Layers, signs), err
}

// Tag creates or moves a tag so that it points to the same manifest as r.
func (r *Repository) Tag(ctx context.Context, tag string) error {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	d, err := r.remote.Resolve(ctx, r.ref.Reference)
	if err == nil {
		err = r.remote.Tag(ctx, d, tag)
	}
	if err != nil {
		return r.explain(ctx, err)
	}
	return nil
}

// Tags returns the repository's tags that begin with prefix.
func (r *Repository) Tags(ctx context.Context, prefix string) (tags []string, err error) {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	listed := 0
	err = r.remote.Tags(ctx, "", func(page []string) error {
		watch.Reset()
		listed += max(len(page), 1)
		if listed > maxTags {
			return fmt.Errorf("the repository has more than %d tags", maxTags)
		}
		tags = append(tags, slices.DeleteFunc(page, func(tag string) bool { return !strings.HasPrefix(tag, prefix) })...)
		return nil
	})
	var refused *errcode.ErrorResponse
	if errors.As(err, &refused) && refused.StatusCode == http.StatusNotFound {
		err = fmt.Errorf("the repository is %w", ErrNotFound)
	}
	if err != nil {
		return nil, r.explain(ctx, err)
	}
	return tags, nil
}

// Attach stores a document as a referrer of r's manifest, and tags it. On a registry without the referrers API, the
// index is stored under the tag sha256-…, as the distribution specification requires.
func (r *Repository) Attach(ctx context.Context, artifactType, mediaType string, document []byte, tag string) error {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	subject, err := r.remote.Resolve(ctx, r.ref.Reference)
	if err != nil {
		return r.explain(ctx, err)
	}
	// Older registries use the config's media type as the artifact type.
	config, layer := content.NewDescriptorFromBytes(artifactType, []byte("{}")), content.NewDescriptorFromBytes(mediaType, document)
	a := &artifact{texts: map[digest.Digest][]byte{config.Digest: []byte("{}"), layer.Digest: document}}
	root, err := a.add(ocispec.MediaTypeImageManifest, ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		ArtifactType: artifactType, Config: config, Layers: []ocispec.Descriptor{layer}, Subject: &subject,
	})
	if err != nil {
		return err
	}
	for _, blob := range []ocispec.Descriptor{config, layer} {
		there, err := r.remote.Exists(ctx, blob)
		if err == nil && !there {
			err = r.remote.Push(ctx, blob, bytes.NewReader(a.texts[blob.Digest]))
		}
		if err != nil {
			return r.explain(ctx, err)
		}
	}
	if err := r.remote.PushReference(ctx, root, bytes.NewReader(a.texts[root.Digest]), tag); err != nil {
		return r.explain(ctx, err)
	}
	return nil
}

// Attached decodes the JSON document that Attach stored under r's tag.
func (r *Repository) Attached(ctx context.Context, artifactType string, document any) error {
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	root, err := r.remote.Resolve(ctx, r.ref.Reference)
	if err != nil {
		return r.explain(ctx, err)
	}
	var m ocispec.Manifest
	if err = r.document(ctx, watch, root, &m); err == nil {
		if m.ArtifactType != artifactType || len(m.Layers) != 1 {
			return fmt.Errorf("%v: want %s: %w", r, artifactType, ErrNoReferrer)
		}
		err = r.document(ctx, watch, m.Layers[0], document)
	}
	if errors.Is(err, ErrNoBundle) {
		return fmt.Errorf("%v: it is too large or not JSON: %w", r, ErrNoReferrer)
	}
	return err
}

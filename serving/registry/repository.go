// Package registry (implementation detail) pushes bundles to OCI registries and pulls them back, as ModelPack
// artifacts. Each file is a separate layer, so files that versions share are transferred only once. Start with [Open],
// [Push] and [Pull].
//
//	manifest   application/vnd.cncf.model.manifest.v1+json
//	├ config   name, version, format
//	└ layers   1/model.onnx, 1/MLmodel, …, SHA256SUMS, model.sig: raw, named by annotations
package registry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"
)

// stallTimeout limits how long a registry may take to respond, and how long a transfer may make no progress.
const stallTimeout = time.Minute

// A Repository refers to a tag or digest in a registry's repository.
type Repository struct {
	remote *remote.Repository
	ref    orasregistry.Reference
	seen   *documents // shared with the repository's other tags
}

// Plain selects when to connect to a registry with plain HTTP instead of HTTPS.
type Plain int

// The policies for when to use plain HTTP instead of HTTPS.
const (
	PlainLoopback Plain = iota // only for registries on this machine
	PlainAlways
	PlainNever
)

// Open parses a reference of the form HOST/NAME:TAG or HOST/NAME@sha256:…. It does not contact the registry.
// Credentials come from Docker's configuration ($DOCKER_CONFIG or ~/.docker), including its credential helpers.
func Open(reference string, plain Plain) (*Repository, error) {
	ref, err := orasregistry.ParseReference(reference)
	if err != nil || ref.Reference == "" {
		return nil, fmt.Errorf("%q: want HOST/NAME:TAG, as in ghcr.io/me/digits:1", reference)
	}
	return OpenAll(reference, plain)
}

// OpenAll is like Open but accepts HOST/NAME without a tag.
func OpenAll(reference string, plain Plain) (*Repository, error) {
	ref, err := orasregistry.ParseReference(reference)
	if err != nil {
		return nil, fmt.Errorf("%q: want HOST/NAME, as in ghcr.io/me/digits", reference)
	}
	r, err := remote.NewRepository(reference)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", reference, err)
	}
	if _, err := dockerStore(); err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.ResponseHeaderTimeout = stallTimeout
	r.Client = newLogin(&http.Client{Transport: retry.NewTransport(transport)})
	r.SkipReferrersGC = true // many registries do not allow deleting manifests
	r.PlainHTTP = plain == PlainAlways || plain == PlainLoopback && loopback(ref.Host())
	return &Repository{r, ref, new(documents)}, nil
}

// String returns the full reference.
func (r *Repository) String() string { return r.ref.String() }

// loopback reports whether a host, with or without a port, is this machine.
func loopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// A TransferError reports that a registry could not be reached or rejected a request.
type TransferError struct{ Err error }

// Error returns the message of the underlying error.
func (e *TransferError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *TransferError) Unwrap() error { return e.Err }

// explain wraps a registry error in a TransferError and adds a remedy for authentication failures.
func (r *Repository) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	var refused *errcode.ErrorResponse
	if errors.As(err, &refused) && (refused.StatusCode == http.StatusUnauthorized || refused.StatusCode == http.StatusForbidden) ||
		errors.Is(err, auth.ErrBasicCredentialNotFound) {
		err = fmt.Errorf("%w: run docker login %s, or ask for access", err, r.ref.Registry)
	}
	if strings.HasPrefix(err.Error(), r.String()+": ") { // oras already includes the reference in not-found errors
		return &TransferError{err}
	}
	return &TransferError{fmt.Errorf("%v: %w", r, err)}
}

// Package registry carries bundles to OCI registries and back, as ModelPack artifacts: each
// file a layer of its own, under its own digest, so that what versions share is sent once.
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

// patience is how long a registry may take to answer, or a transfer not to move.
const patience = time.Minute

// Repository is a tag, or a digest, in a repository of a registry.
type Repository struct {
	remote *remote.Repository
	ref    orasregistry.Reference
	seen   *documents // shared with the repository's other tags
}

// Plain says when to speak HTTP without TLS.
type Plain int

// With whom.
const (
	PlainLoopback Plain = iota // with registries on this machine
	PlainAlways
	PlainNever
)

// Open names HOST/NAME:TAG or HOST/NAME@sha256:…; nothing is asked yet. Credentials are those
// of docker's configuration ($DOCKER_CONFIG, ~/.docker), with its helpers.
func Open(reference string, plain Plain) (*Repository, error) {
	ref, err := orasregistry.ParseReference(reference)
	if err != nil || ref.Reference == "" {
		return nil, fmt.Errorf("%q: want HOST/NAME:TAG, as in ghcr.io/me/digits:1", reference)
	}
	return OpenAll(reference, plain)
}

// OpenAll is Open for HOST/NAME, which needs no tag.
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
	transport.ResponseHeaderTimeout = patience
	r.Client = newLogin(&http.Client{Transport: retry.NewTransport(transport)})
	r.SkipReferrersGC = true // many registries let nobody delete a manifest
	r.PlainHTTP = plain == PlainAlways || plain == PlainLoopback && loopback(ref.Host())
	return &Repository{r, ref, new(documents)}, nil
}

// String is the reference.
func (r *Repository) String() string { return r.ref.String() }

// loopback says whether a host, with or without a port, is this machine.
func loopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// TransferError is why a registry could not be asked, or has refused.
type TransferError struct{ Err error }

// Error is why.
func (e *TransferError) Error() string { return e.Err.Error() }

// Unwrap is why.
func (e *TransferError) Unwrap() error { return e.Err }

// explain says what to do about a registry's refusal.
func (r *Repository) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	var refused *errcode.ErrorResponse
	if errors.As(err, &refused) && (refused.StatusCode == http.StatusUnauthorized || refused.StatusCode == http.StatusForbidden) || errors.Is(err, auth.ErrBasicCredentialNotFound) {
		err = fmt.Errorf("%w: docker login %s, or ask for access", err, r.ref.Registry)
	}
	if strings.HasPrefix(err.Error(), r.String()+": ") { // oras names what it has not found
		return &TransferError{err}
	}
	return &TransferError{fmt.Errorf("%v: %w", r, err)}
}

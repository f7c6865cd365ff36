package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	modelspec "github.com/modelpack/model-spec/specs-go/v1"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"

	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

// maxDocumentBytes limits the size of a manifest or config, which is read into memory.
const maxDocumentBytes = 4 << 20

// ErrNoBundle is returned for a registry artifact that is not a gorun bundle.
var ErrNoBundle = errors.New("not a bundle")

// Pull downloads a bundle to dir, or to a directory named after the model if dir is empty. It returns the directory
// and the manifest's digest. The directory appears only after every digest has been verified and, if trusted is not
// empty, the signature has been checked against those keys. An existing bundle is overwritten only if replace is
// set.
func Pull(ctx context.Context, from *Repository, dir string, replace bool, trusted signature.Keys) (folder, digest string, err error) {
	if dir != "" {
		dir = filepath.Clean(dir) // shell completion adds a trailing slash
		if err := checkDestination(dir, replace); err != nil {
			return "", "", err
		}
	}
	ctx, watch := transfer.NewWatchdog(ctx, stallTimeout, errStalled)
	defer watch.Stop()
	root, manifest, err := from.manifest(ctx, watch)
	if err != nil {
		return "", "", err
	}
	if len(trusted) > 0 && !slices.ContainsFunc(manifest.Layers, signs) {
		return "", "", fmt.Errorf("%v is not signed: run gorun bundle sign and push it again: %w", from, signature.ErrUntrusted)
	}
	if dir == "" {
		if dir, err = from.name(ctx, watch, manifest.Config); err != nil {
			return "", "", err
		}
		if err := checkDestination(dir, replace); err != nil {
			return "", "", err
		}
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", "", err
	}
	// Download next to dir, so that the result can be renamed. A server that watches the parent directory ignores
	// this prefix.
	temp, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return "", "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	fresh := filepath.Join(temp, bundle.Name(dir))
	if err := os.Mkdir(fresh, 0o755); err != nil {
		return "", "", err
	}
	for _, layer := range manifest.Layers {
		if err := from.file(ctx, watch, layer, fresh); err != nil {
			return "", "", err
		}
	}
	contents, err := signature.Verify(fresh, trusted)
	if err == nil {
		err = bundle.AddSignature(fresh, contents)
	}
	if err != nil {
		return "", "", fmt.Errorf("%v: %w", from, err)
	}
	if len(contents) != len(manifest.Layers) { // a layer has a name that bundles ignore
		return "", "", fmt.Errorf("%v: it has %d files, but the bundle lists %d: %w", from, len(manifest.Layers), len(contents), ErrNoBundle)
	}
	return dir, root.Digest.String(), place(fresh, dir, filepath.Join(temp, "before"))
}

// signs reports whether a layer is the bundle's signature.
func signs(layer ocispec.Descriptor) bool {
	return layer.Annotations[modelspec.AnnotationFilepath] == bundle.SignatureFile
}

// manifest fetches the bundle's manifest and checks that all file names stay inside the bundle.
func (r *Repository) manifest(ctx context.Context, w *transfer.Watchdog) (root ocispec.Descriptor, m ocispec.Manifest, err error) {
	root, err = r.remote.Resolve(ctx, r.ref.Reference)
	if err != nil {
		return root, m, r.explain(ctx, err)
	}
	no := func(format string, args ...any) error {
		return fmt.Errorf("%v: %s: %w", r, fmt.Sprintf(format, args...), ErrNoBundle)
	}
	if root.MediaType != ocispec.MediaTypeImageManifest {
		return root, m, no("it is of type %q: want %s", root.MediaType, ocispec.MediaTypeImageManifest)
	}
	if err := r.document(ctx, w, root, &m); err != nil {
		return root, m, err
	}
	if m.ArtifactType != modelspec.ArtifactTypeModelManifest {
		return root, m, no("it is an artifact of type %q: want %s, as gorun bundle push makes", m.ArtifactType, modelspec.ArtifactTypeModelManifest)
	}
	seen := make(map[string]bool)
	for _, layer := range m.Layers {
		name := layer.Annotations[modelspec.AnnotationFilepath]
		switch {
		case !strings.HasSuffix(layer.MediaType, ".raw"):
			return root, m, no("layer %.19s is of type %q: want raw files", layer.Digest, layer.MediaType)
		case !filepath.IsLocal(filepath.FromSlash(name)) || name != path.Clean(name) || strings.Contains(name, `\`):
			return root, m, no("the file name %q points outside the bundle", name)
		case seen[name]:
			return root, m, no("%q appears twice", name)
		}
		seen[name] = true
	}
	return root, m, nil
}

// name fetches a bundle's config blob from the registry and returns the model name in it.
func (r *Repository) name(ctx context.Context, w *transfer.Watchdog, config ocispec.Descriptor) (string, error) {
	var model modelspec.Model
	if err := r.document(ctx, w, config, &model); err != nil {
		return "", err
	}
	if name := model.Descriptor.Name; bundle.ValidName(name) {
		return name, nil
	}
	return "", fmt.Errorf("%v: the model has the invalid name %.80q: choose a directory with -o: %w", r, model.Descriptor.Name, ErrNoBundle)
}

// document fetches and decodes a JSON blob.
func (r *Repository) document(ctx context.Context, w *transfer.Watchdog, d ocispec.Descriptor, to any) error {
	if d.Size > maxDocumentBytes {
		return fmt.Errorf("%v: %s has %d bytes, want %d at most: %w", r, d.MediaType, d.Size, maxDocumentBytes, ErrNoBundle)
	}
	text, known := r.seen.get(d.Digest)
	if !known {
		blob, err := r.remote.Fetch(ctx, d)
		if err != nil {
			return r.explain(ctx, err)
		}
		defer blob.Close()
		if text, err = content.ReadAll(w.Watch(blob), d); err != nil {
			return r.explain(ctx, fmt.Errorf("%s: %w", d.MediaType, err))
		}
		r.seen.add(d.Digest, text)
	}
	if err := json.Unmarshal(text, to); err != nil {
		return fmt.Errorf("%v: %s: %w: %w", r, d.MediaType, err, ErrNoBundle)
	}
	return nil
}

// tries is the number of attempts to download a layer whose transfer is interrupted.
const tries = 3

// file downloads one layer, which is one file of a bundle, to its path under dir. It retries an interrupted
// transfer.
func (r *Repository) file(ctx context.Context, w *transfer.Watchdog, layer ocispec.Descriptor, dir string) error {
	name := layer.Annotations[modelspec.AnnotationFilepath]
	to := filepath.Join(dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for try := 1; ; try++ {
		err := r.copy(ctx, w, layer, f)
		if err == nil {
			w.Pause()
			defer w.Reset()
			return errors.Join(f.Sync(), f.Close())
		}
		if try == tries || !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, syscall.ECONNRESET) {
			return r.explain(ctx, fmt.Errorf("%s: %w", name, err))
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		if err := f.Truncate(0); err != nil {
			return err
		}
	}
}

// copy makes one attempt to download a blob, and verifies its digest.
func (r *Repository) copy(ctx context.Context, w *transfer.Watchdog, layer ocispec.Descriptor, to io.Writer) error {
	blob, err := r.remote.Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer blob.Close()
	in := content.NewVerifyReader(w.Watch(blob), layer)
	if _, err := io.Copy(to, in); err != nil {
		return err
	}
	return in.Verify()
}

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

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

// mostDocument bounds a manifest or a config, which are read whole.
const mostDocument = 4 << 20

// ErrNoBundle is returned for what is in a registry and is no bundle of ours.
var ErrNoBundle = errors.New("no bundle")

// Pull fetches a bundle to the folder dir, or to one called like its model if dir is empty, and
// returns that folder and the manifest's digest. The folder appears whole, in place of another
// bundle only with replace: every digest has been compared, and one of those trusted has signed
// it, if there are any.
func Pull(ctx context.Context, from *Repository, dir string, replace bool, trusted signature.Keys) (folder, digest string, err error) {
	if dir != "" {
		dir = filepath.Clean(dir) // shells end a folder's name with a slash
		if err := free(dir, replace); err != nil {
			return "", "", err
		}
	}
	ctx, watch := newWatch(ctx)
	defer watch.end()
	root, manifest, err := from.manifest(ctx, watch)
	if err != nil {
		return "", "", err
	}
	if len(trusted) > 0 && !slices.ContainsFunc(manifest.Layers, signs) {
		return "", "", fmt.Errorf("%v is not signed: gorun bundle sign, and push it again: %w", from, signature.ErrUntrusted)
	}
	if dir == "" {
		if dir, err = from.name(ctx, watch, manifest.Config); err != nil {
			return "", "", err
		}
		if err := free(dir, replace); err != nil {
			return "", "", err
		}
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", "", err
	}
	// Beside it, so that it can be moved; a server that looks there passes over the name.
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
	if len(contents) != len(manifest.Layers) { // one has a name that bundles pass over
		return "", "", fmt.Errorf("%v: it has %d files, of which the bundle knows %d: %w", from, len(manifest.Layers), len(contents), ErrNoBundle)
	}
	return dir, root.Digest.String(), place(fresh, dir, filepath.Join(temp, "before"))
}

// signs reports whether a layer is the bundle's signature.
func signs(layer ocispec.Descriptor) bool {
	return layer.Annotations[modelspec.AnnotationFilepath] == bundle.SignatureFile
}

// manifest is the bundle's, with names that all lie inside of it.
func (r *Repository) manifest(ctx context.Context, w *watch) (root ocispec.Descriptor, m ocispec.Manifest, err error) {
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
			return root, m, no("a file is called %q, which leads out of the bundle", name)
		case seen[name]:
			return root, m, no("%q is there twice", name)
		}
		seen[name] = true
	}
	return root, m, nil
}

// name is what the model is called.
func (r *Repository) name(ctx context.Context, w *watch, config ocispec.Descriptor) (string, error) {
	var model modelspec.Model
	if err := r.document(ctx, w, config, &model); err != nil {
		return "", err
	}
	if name := model.Descriptor.Name; bundle.ValidName(name) {
		return name, nil
	}
	return "", fmt.Errorf("%v: the model is called %.80q: name a folder with -o: %w", r, model.Descriptor.Name, ErrNoBundle)
}

// document reads a blob of JSON.
func (r *Repository) document(ctx context.Context, w *watch, d ocispec.Descriptor, to any) error {
	if d.Size > mostDocument {
		return fmt.Errorf("%v: %s has %d bytes, want %d at most: %w", r, d.MediaType, d.Size, mostDocument, ErrNoBundle)
	}
	text, known := r.seen.get(d.Digest)
	if !known {
		blob, err := r.remote.Fetch(ctx, d)
		if err != nil {
			return r.explain(ctx, err)
		}
		defer blob.Close()
		if text, err = content.ReadAll(moving{blob, w}, d); err != nil {
			return r.explain(ctx, fmt.Errorf("%s: %w", d.MediaType, err))
		}
		r.seen.add(d.Digest, text)
	}
	if err := json.Unmarshal(text, to); err != nil {
		return fmt.Errorf("%v: %s: %w: %w", r, d.MediaType, err, ErrNoBundle)
	}
	return nil
}

// tries is how often a layer is asked for whose transfer breaks off.
const tries = 3

// file writes a layer to its place in dir.
func (r *Repository) file(ctx context.Context, w *watch, layer ocispec.Descriptor, dir string) error {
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
			w.rest()
			defer w.moved()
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

// copy fetches a blob once, and compares its digest.
func (r *Repository) copy(ctx context.Context, w *watch, layer ocispec.Descriptor, to io.Writer) error {
	blob, err := r.remote.Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer blob.Close()
	in := content.NewVerifyReader(moving{blob, w}, layer)
	if _, err := io.Copy(to, in); err != nil {
		return err
	}
	return in.Verify()
}

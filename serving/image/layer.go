package image

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// entry is a file of a layer, or a folder if it has neither path nor text. All belong to root.
type entry struct {
	name string
	mode int64
	path string // on this machine, or
	text string
	sum  string // of path, if it was verified
}

// programFiles is what any model needs.
func programFiles(program string) []entry {
	return []entry{
		{name: "etc/", mode: 0o755},
		{name: passwdPath, mode: 0o644, text: passwd},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: authoritiesPath, mode: 0o644, text: authorities()},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/local/", mode: 0o755},
		{name: "usr/local/bin/", mode: 0o755},
		{name: programPath, mode: 0o755, path: program},
	}
}

// bundleFiles is a bundle whose files have these digests, with the folders they are in.
func bundleFiles(dir string, contents map[string]string) []entry {
	root := path.Join(modelsPath, bundle.Name(dir))
	all := map[string]entry{modelsPath + "/": {name: modelsPath + "/", mode: 0o755}}
	for name, sum := range contents {
		inside := path.Join(root, name)
		all[inside] = entry{name: inside, mode: 0o644, path: filepath.Join(dir, filepath.FromSlash(name)), sum: sum}
		for folder := path.Dir(inside); folder != modelsPath; folder = path.Dir(folder) {
			all[folder+"/"] = entry{name: folder + "/", mode: 0o755}
		}
	}
	entries := make([]entry, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		entries = append(entries, all[name])
	}
	return entries
}

// packed is a layer that was written.
type packed struct {
	blob ocispec.Descriptor
	diff digest.Digest // before it was compressed
}

// layer writes entries as a blob.
func (l *layout) layer(ctx context.Context, entries []entry) (p packed, err error) {
	f, err := os.CreateTemp(l.blobs(), "layer-")
	if err != nil {
		return p, err
	}
	defer f.Close()
	inside, outside := sha256.New(), sha256.New()
	size := new(counted)
	zip := gzip.NewWriter(io.MultiWriter(f, outside, size))
	out := tar.NewWriter(io.MultiWriter(zip, inside))
	for _, e := range entries {
		if err := e.write(ctx, out); err != nil {
			return p, err
		}
	}
	if err := errors.Join(out.Close(), zip.Close(), f.Sync(), f.Close()); err != nil {
		return p, err
	}
	p.diff = digest.NewDigest(digest.SHA256, inside)
	p.blob = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayerGzip, Digest: digest.NewDigest(digest.SHA256, outside), Size: int64(*size)}
	return p, l.settle(f.Name(), p.blob.Digest)
}

// write adds an entry to an archive. Its time is the beginning of all times, so that the same
// files give the same bytes.
func (e entry) write(ctx context.Context, out *tar.Writer) error {
	h := &tar.Header{Name: e.name, Mode: e.mode, ModTime: time.Unix(0, 0), Typeflag: tar.TypeReg, Format: tar.FormatPAX}
	if e.path == "" {
		h.Size = int64(len(e.text))
		if e.text == "" {
			h.Typeflag = tar.TypeDir
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		_, err := io.WriteString(out, e.text)
		return err
	}
	f, err := os.Open(e.path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h.Size = info.Size()
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(out, sum), until{ctx, f}); err != nil {
		return fmt.Errorf("%s: %w", e.path, err)
	}
	if e.sum != "" && hex.EncodeToString(sum.Sum(nil)) != e.sum {
		return fmt.Errorf("%s was changed meanwhile: try again", e.path)
	}
	return nil
}

// counted is the bytes that were written.
type counted int64

// Write counts.
func (c *counted) Write(p []byte) (int, error) {
	*c += counted(len(p))
	return len(p), nil
}

// until reads as long as a context lasts.
type until struct {
	ctx context.Context
	io.Reader
}

// Read reads.
func (u until) Read(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.Reader.Read(p)
}

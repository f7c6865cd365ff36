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

// An entry is a file in a container image layer, or a directory if it has neither path nor text. All entries are
// owned by root.
type entry struct {
	name string
	mode int64
	path string // local file to copy; if empty, text is the content
	text string
	sum  string // expected SHA-256 of path, if it was verified
}

// programFiles returns the layer entries that every image needs: the gorun binary, copied from the path program,
// and /etc/passwd, CA certificates and /tmp.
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

// bundleFiles returns the entries for a bundle's files and directories. contents maps file names to digests.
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

// packedLayer identifies an image layer that has been written to the OCI layout.
type packedLayer struct {
	blob ocispec.Descriptor
	diff digest.Digest // digest of the uncompressed layer
}

// layer packs entries into a gzipped tar file and stores it as a blob in the OCI layout.
func (l *layout) layer(ctx context.Context, entries []entry) (p packedLayer, err error) {
	f, err := os.CreateTemp(l.blobs(), "layer-")
	if err != nil {
		return p, err
	}
	defer f.Close()
	inside, outside := sha256.New(), sha256.New()
	zip := gzip.NewWriter(io.MultiWriter(f, outside))
	out := tar.NewWriter(io.MultiWriter(zip, inside))
	for _, e := range entries {
		if err := e.write(ctx, out); err != nil {
			return p, err
		}
	}
	err = errors.Join(out.Close(), zip.Close())
	size, seekErr := f.Seek(0, io.SeekCurrent)
	if err := errors.Join(err, seekErr, f.Sync(), f.Close()); err != nil {
		return p, err
	}
	p.diff = digest.NewDigest(digest.SHA256, inside)
	p.blob = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayerGzip, Digest: digest.NewDigest(digest.SHA256, outside), Size: size}
	return p, l.storeBlob(f.Name(), p.blob.Digest)
}

// write adds the entry to a tar archive. Its modification time is the Unix epoch, so that the same files produce
// the same bytes.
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
	if _, err := io.Copy(io.MultiWriter(out, sum), contextReader{ctx, f}); err != nil {
		return fmt.Errorf("%s: %w", e.path, err)
	}
	if e.sum != "" && hex.EncodeToString(sum.Sum(nil)) != e.sum {
		return fmt.Errorf("%s changed after verification: try again", e.path)
	}
	return nil
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	io.Reader
}

// Read implements io.Reader.
func (u contextReader) Read(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.Reader.Read(p)
}

package image

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// layout is an OCI image layout that is being written to a temporary directory next to its destination.
type layout struct {
	to   string
	temp string
}

// newLayout starts writing an OCI image layout whose destination is the given path. It creates a temporary
// directory next to that path.
func newLayout(to string) (*layout, error) {
	to = filepath.Clean(to) // shell completion adds a trailing slash
	dir := filepath.Dir(to)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	temp, err := os.MkdirTemp(dir, ".new-")
	if err != nil {
		return nil, err
	}
	l := &layout{to, temp}
	if err := os.MkdirAll(l.blobs(), 0o755); err != nil {
		return nil, errors.Join(err, l.discard())
	}
	return l, nil
}

func (l *layout) blobs() string { return filepath.Join(l.temp, "blobs", "sha256") }

// discard removes the layout if it was not finished.
func (l *layout) discard() error { return os.RemoveAll(l.temp) }

// storeBlob moves a file into the blob directory, named by its digest.
func (l *layout) storeBlob(file string, d digest.Digest) error {
	if err := os.Chmod(file, 0o644); err != nil {
		return err
	}
	return os.Rename(file, filepath.Join(l.blobs(), d.Encoded()))
}

// document encodes v as JSON, stores it as a blob in the OCI layout, and returns its descriptor.
func (l *layout) document(mediaType string, v any) (ocispec.Descriptor, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	return d, write(filepath.Join(l.blobs(), d.Digest.Encoded()), data)
}

// finish writes the index for the manifest and moves the layout into place.
func (l *layout) finish(manifest ocispec.Descriptor) error {
	for name, v := range map[string]any{
		ocispec.ImageLayoutFile: ocispec.ImageLayout{Version: ocispec.ImageLayoutVersion},
		ocispec.ImageIndexFile: ocispec.Index{
			Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex,
			Manifests: []ocispec.Descriptor{manifest},
		},
	} {
		data, err := json.Marshal(v)
		if err != nil {
			return err
		}
		if err := write(filepath.Join(l.temp, name), data); err != nil {
			return err
		}
	}
	if err := os.Chmod(l.temp, 0o755); err != nil {
		return err
	}
	return os.Rename(l.temp, l.to)
}

// write creates a file, which must not exist.
func write(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

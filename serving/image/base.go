package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// dockerLayer is Docker's name for what OCI calls MediaTypeImageLayerGzip.
const dockerLayer = "application/vnd.docker.image.rootfs.diff.tar.gzip"

// copyBase copies the layers of the image in the OCI layout base, and returns them with the image's configuration.
func (l *layout) copyBase(base string, platform ocispec.Platform) (config ocispec.Image, layers []ocispec.Descriptor, err error) {
	var index ocispec.Index
	var manifest ocispec.Manifest
	if err := readJSON(filepath.Join(base, ocispec.ImageIndexFile), &index); err != nil {
		return config, nil, err
	}
	if len(index.Manifests) != 1 {
		return config, nil, fmt.Errorf("the base has %d images, want one", len(index.Manifests))
	}
	blob := func(d digest.Digest) string {
		return filepath.Join(base, "blobs", "sha256", filepath.Base(d.Encoded()))
	}
	if err := readJSON(blob(index.Manifests[0].Digest), &manifest); err != nil {
		return config, nil, err
	}
	if err := readJSON(blob(manifest.Config.Digest), &config); err != nil {
		return config, nil, err
	}
	if config.OS != platform.OS || config.Architecture != platform.Architecture {
		return config, nil, fmt.Errorf("the base is for %s/%s, want an image for %s/%s", config.OS, config.Architecture, platform.OS, platform.Architecture)
	}
	for _, layer := range manifest.Layers {
		if layer.MediaType == dockerLayer {
			layer.MediaType = ocispec.MediaTypeImageLayerGzip
		}
		if err := l.copy(blob(layer.Digest), layer.Digest); err != nil {
			return config, nil, err
		}
		layers = append(layers, layer)
	}
	return config, layers, nil
}

// copy copies a local file into the OCI layout as the blob with digest d.
func (l *layout) copy(file string, d digest.Digest) error {
	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.CreateTemp(l.blobs(), "layer-")
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Sync(), to.Close()); err != nil {
		return err
	}
	return l.storeBlob(to.Name(), d)
}

func readJSON(file string, v any) error {
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, v)
	}
	if err != nil {
		return fmt.Errorf("the base is not a valid image: %w", err)
	}
	return nil
}

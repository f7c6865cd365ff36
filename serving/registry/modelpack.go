package registry

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	modelspec "github.com/modelpack/model-spec/specs-go/v1"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// An artifact is a bundle in registry form: a set of blobs keyed by digest, including the manifest.
type artifact struct {
	root  ocispec.Descriptor
	texts map[digest.Digest][]byte // generated blobs, such as the manifest and config
	files map[digest.Digest]string // paths of the bundle's files
}

// pack converts the bundle dir to a ModelPack OCI artifact with one layer per file. contents maps file names to
// digests. The same bundle produces the same manifest.
func pack(dir string, contents map[string]string) (*artifact, error) {
	numbers, err := bundle.Versions(dir)
	if err != nil {
		return nil, err
	}
	model := modelspec.Model{
		Descriptor: modelspec.ModelDescriptor{Name: bundle.Name(dir)},
		ModelFS:    modelspec.ModelFS{Type: "layers"},
		Config:     modelspec.ModelConfig{Format: "onnx"},
	}
	if len(numbers) > 0 {
		newest := numbers[len(numbers)-1]
		model.Descriptor.Version = strconv.Itoa(newest)
		from, err := bundle.Provenance(dir, newest)
		if err != nil {
			return nil, err
		}
		model.Descriptor.Revision = from[bundle.Revision]
	}
	a := &artifact{texts: make(map[digest.Digest][]byte), files: make(map[digest.Digest]string)}
	var layers []ocispec.Descriptor
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		file := filepath.Join(dir, filepath.FromSlash(name))
		info, err := os.Stat(file)
		if err != nil {
			return nil, err
		}
		d := ocispec.Descriptor{
			MediaType: mediaType(name), Digest: digest.NewDigestFromEncoded(digest.SHA256, contents[name]), Size: info.Size(),
			Annotations: map[string]string{modelspec.AnnotationFilepath: name},
		}
		layers = append(layers, d)
		model.ModelFS.DiffIDs = append(model.ModelFS.DiffIDs, d.Digest)
		a.files[d.Digest] = file
	}
	config, err := a.add(modelspec.MediaTypeModelConfig, model)
	if err != nil {
		return nil, err
	}
	a.root, err = a.add(ocispec.MediaTypeImageManifest, ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		ArtifactType: modelspec.ArtifactTypeModelManifest, Config: config, Layers: layers,
	})
	a.root.ArtifactType = modelspec.ArtifactTypeModelManifest
	return a, err
}

// add encodes v as JSON, adds it to the artifact as a blob, and returns its descriptor.
func (a *artifact) add(mediaType string, v any) (ocispec.Descriptor, error) {
	text, err := json.Marshal(v)
	d := ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(text), Size: int64(len(text))}
	a.texts[d.Digest] = text
	return d, err
}

// mediaType returns the ModelPack media type of a bundle's file.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".onnx", ".safetensors":
		return modelspec.MediaTypeModelWeightRaw
	case ".md":
		return modelspec.MediaTypeModelDocRaw
	}
	if path.Dir(name) == "." && name != "config.pbtxt" { // checksums, SBOM and signature
		return modelspec.MediaTypeModelDocRaw
	}
	return modelspec.MediaTypeModelWeightConfigRaw
}

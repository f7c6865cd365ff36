// Package image (implementation detail) builds OCI container images without a container engine. [Write] builds an image
// that serves a bundle. It has one layer for the statically linked gorun binary and one for the bundle:
//
//	/usr/local/bin/gorun    0755
//	/etc/passwd             the user that the image runs as, 65532
//	/etc/ssl/certs          CA certificates, for token issuers and trace collectors
//	/tmp                    a mount point
//	/models/digits/…        the bundle, 0644
//
// Images contain no timestamps, so the same binary and bundle produce the same digest. [Training] builds a training
// image in the same way.
package image

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/signature"
)

// The paths, user and port of the image.
const (
	programPath = "usr/local/bin/gorun"
	modelsPath  = "models"
	passwdPath  = "etc/passwd"
	user        = "65532:65532"
	passwd      = "root:x:0:0:root:/:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/:/sbin/nologin\n"
	port        = "8080/tcp"
)

// An Image describes a container image that [Write] or [Training.Write] has built.
type Image struct {
	Digest   string // manifest digest
	Tag      string // the model's newest version, or "latest" for a training image
	Platform string // for example, linux/amd64
	Bytes    int64  // compressed size of the layers
}

// Write builds a container image that serves the bundle in dir. program is the path of the gorun binary to include.
// Write verifies the bundle, which must be signed by one of the trusted keys if any are given. The argument to is
// the output directory, which must not exist. It is created atomically, as an OCI layout.
func Write(ctx context.Context, to, dir string, trusted signature.Keys, program string) (made Image, err error) {
	if _, err := os.Lstat(to); err == nil {
		return made, fmt.Errorf("%s exists: remove it, or choose another directory", to)
	}
	contents, err := signature.Verify(dir, trusted)
	if err != nil {
		return made, err
	}
	if err := bundle.AddSignature(dir, contents); err != nil {
		return made, err
	}
	platform, err := platformOf(program)
	if err != nil {
		return made, err
	}
	made.Platform = platform.OS + "/" + platform.Architecture
	labels, err := labelsOf(dir)
	if err != nil {
		return made, err
	}
	made.Tag = labels[ocispec.AnnotationVersion]
	l, err := newLayout(to)
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, l.discard()) }()
	base, err := l.layer(ctx, programFiles(program))
	if err != nil {
		return made, err
	}
	models, err := l.layer(ctx, bundleFiles(dir, contents))
	if err != nil {
		return made, err
	}
	config, err := l.document(ocispec.MediaTypeImageConfig, ocispec.Image{
		Platform: platform,
		Config: ocispec.ImageConfig{
			User: user, WorkingDir: "/", StopSignal: "SIGTERM",
			Env:          []string{"PATH=/usr/local/bin"},
			ExposedPorts: map[string]struct{}{port: {}},
			Entrypoint:   []string{"/" + programPath, "serve", "--container", "/" + modelsPath + "/" + bundle.Name(dir)},
			Labels:       labels,
		},
		RootFS: ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{base.diff, models.diff}},
		History: []ocispec.History{
			{CreatedBy: "gorun bundle image", Comment: "gorun"},
			{CreatedBy: "gorun bundle image", Comment: "model " + bundle.Name(dir)},
		},
	})
	if err != nil {
		return made, err
	}
	err = l.seal(&made, platform, config, []ocispec.Descriptor{base.blob, models.blob}, labels)
	return made, err
}

// seal completes the image: it writes the manifest, records the digest and size in the Image that made points to,
// and moves the OCI layout to its destination.
func (l *layout) seal(made *Image, platform ocispec.Platform, config ocispec.Descriptor, layers []ocispec.Descriptor, labels map[string]string) error {
	manifest, err := l.document(ocispec.MediaTypeImageManifest, ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		Config: config, Layers: layers, Annotations: labels,
	})
	if err != nil {
		return err
	}
	made.Digest = manifest.Digest.String()
	for _, layer := range layers {
		made.Bytes += layer.Size
	}
	manifest.Platform = &platform
	manifest.Annotations = map[string]string{ocispec.AnnotationRefName: made.Tag}
	return l.finish(manifest)
}

// labelsOf returns the image labels for a bundle.
func labelsOf(dir string) (map[string]string, error) {
	numbers, err := bundle.Versions(dir)
	if err != nil {
		return nil, err
	}
	if len(numbers) == 0 {
		return nil, fmt.Errorf("bundle %s has no version", dir)
	}
	newest := numbers[len(numbers)-1]
	from, err := bundle.Provenance(dir, newest)
	if err != nil {
		return nil, err
	}
	labels := map[string]string{
		ocispec.AnnotationTitle:       bundle.Name(dir),
		ocispec.AnnotationVersion:     strconv.Itoa(newest),
		ocispec.AnnotationDescription: "The model " + bundle.Name(dir) + ", served by gorun",
	}
	if revision := from[bundle.Revision]; revision != "" {
		labels[ocispec.AnnotationRevision] = revision
	}
	return labels, nil
}

// Package image makes a container image that serves a bundle, without a container engine: this
// program, which needs nothing else, and the bundle, each in a layer of its own.
//
//	/usr/local/bin/gorun    0755
//	/etc/passwd             the user it runs as, 65532
//	/etc/ssl/certs          whose certificates count, for issuers of tokens and collectors of traces
//	/tmp                    for who mounts something there
//	/models/digits/…        the bundle, 0644
//
// The same program and the same bundle give the same digest: there are no times in it. Training
// is an image that trains, made in the same way.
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

// Where things are in the image, and who runs there.
const (
	programPath = "usr/local/bin/gorun"
	modelsPath  = "models"
	passwdPath  = "etc/passwd"
	user        = "65532:65532"
	passwd      = "root:x:0:0:root:/:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/:/sbin/nologin\n"
	port        = "8080/tcp"
)

// Image is one that was written.
type Image struct {
	Digest   string // of its manifest
	Tag      string // the newest version of the model; latest for one that trains
	Platform string // linux/amd64
	Bytes    int64  // of its layers, compressed
}

// Write writes an image of the bundle in dir to the folder to, as an OCI layout. The bundle is
// verified, and must be signed by one of those trusted, if there are any. The folder must not
// exist, and appears whole.
func Write(ctx context.Context, to, dir string, trusted signature.Keys, program string) (made Image, err error) {
	if _, err := os.Lstat(to); err == nil {
		return made, fmt.Errorf("%s exists: remove it, or name another folder", to)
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

// seal writes the manifest, completes what is known of the image, and moves the layout to its place.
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

// labelsOf is what the image says of itself.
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

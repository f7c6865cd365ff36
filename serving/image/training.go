package image

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
)

// TrainingProgram is the path of the program in a training image.
const TrainingProgram = "/train"

// workPath is the working directory of a training image.
const workPath = "work"

// Training describes a training image. Parts that rarely change have their own layers, so they are uploaded only
// once:
//
//	/usr/local/bin/gorun, /etc, /tmp    as in a serving image
//	/work                               the world-writable working directory, with the files
//	/train                              the program
//
// The image sets no user, because SageMaker's directories are owned by root. It can also run as any other user.
type Training struct {
	Gorun   string // local path of a Linux gorun binary
	Program string // local path of the program, for the same architecture
	Title   string // display name of the program
	Files   []File
	Base    string // OCI layout of the base image; "" for none
	GPU     bool   // whether NVIDIA's container runtime should add the driver
}

// Write builds the training image as an OCI layout in the given directory, which must not exist and is created
// atomically. The same files produce the same digest.
func (t Training) Write(ctx context.Context, to string) (made Image, err error) {
	if _, err := os.Lstat(to); err == nil {
		return made, fmt.Errorf("%s exists: remove it, or choose another directory", to)
	}
	platform, err := t.platform()
	if err != nil {
		return made, err
	}
	made.Platform, made.Tag = platform.OS+"/"+platform.Architecture, "latest"
	l, err := newLayout(to)
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, l.discard()) }()
	var config ocispec.Image
	var layers []ocispec.Descriptor
	system := programFiles(t.Gorun)
	if t.Base != "" {
		if config, layers, err = l.copyBase(t.Base, platform); err != nil {
			return made, err
		}
		system = slices.DeleteFunc(system, func(e entry) bool { return e.name == passwdPath }) // keep the base image's users
	}
	parts := []struct {
		comment string
		entries []entry
		packedLayer
	}{
		{comment: "gorun", entries: system},
		{comment: "files", entries: workFiles(t.Files)},
		{comment: "program " + t.Title, entries: []entry{{name: TrainingProgram[1:], mode: 0o755, path: t.Program}}},
	}
	packing, ctx := errgroup.WithContext(ctx)
	for i := range parts {
		packing.Go(func() (err error) {
			parts[i].packedLayer, err = l.layer(ctx, parts[i].entries)
			return err
		})
	}
	if err := packing.Wait(); err != nil {
		return made, err
	}
	for _, p := range parts {
		layers = append(layers, p.blob)
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, p.diff)
		config.History = append(config.History, ocispec.History{CreatedBy: "gorun image", Comment: p.comment})
	}
	labels := map[string]string{ocispec.AnnotationTitle: t.Title, ocispec.AnnotationDescription: "The program " + t.Title + ", trained by gorun"}
	config.Platform, config.RootFS.Type = platform, "layers"
	config.Config = ocispec.ImageConfig{
		WorkingDir: "/" + workPath, StopSignal: "SIGTERM", Env: t.environment(config.Config.Env), Labels: labels,
		Entrypoint: []string{"/" + programPath, "node", TrainingProgram},
	}
	written, err := l.document(ocispec.MediaTypeImageConfig, config)
	if err == nil {
		err = l.seal(&made, platform, written, layers, labels)
	}
	return made, err
}

// platform returns the image's OS and architecture. It returns an error unless the gorun binary and the training
// program are built for the same platform.
func (t Training) platform() (ocispec.Platform, error) {
	platform, err := platformOf(t.Gorun)
	if err != nil {
		return platform, err
	}
	arch, err := Architecture(t.Program, t.Base != "")
	switch {
	case err != nil:
		return platform, fmt.Errorf("%w: pass its Go source, build it for Linux with CGO_ENABLED=0, or add libraries with --base IMAGE", err)
	case arch != platform.Architecture:
		return platform, fmt.Errorf("%s is for %s, but the image's gorun is for %s: pass a gorun for %s with --gorun", t.Program, arch, platform.Architecture, arch)
	}
	return platform, nil
}

// environment adds the variables that gorun needs to the base image's environment.
func (t Training) environment(base []string) []string {
	env := slices.Clone(base)
	wanted := []string{"PATH=/usr/local/bin", "HOME=/tmp"}
	if t.GPU {
		wanted = append(wanted, "NVIDIA_DRIVER_CAPABILITIES=compute,utility", "LD_LIBRARY_PATH=/usr/local/nvidia/lib64")
	}
	for _, pair := range wanted {
		name, value, _ := strings.Cut(pair, "=")
		at := slices.IndexFunc(env, func(e string) bool { return strings.HasPrefix(e, name+"=") })
		switch {
		case at < 0:
			env = append(env, pair)
		case strings.HasSuffix(name, "PATH") && !slices.Contains(strings.Split(env[at][len(name)+1:], ":"), value):
			env[at] += ":" + value
		}
	}
	return env
}

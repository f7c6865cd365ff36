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

// TrainingProgram is where an image that trains has its program.
const TrainingProgram = "/train"

// workPath is the working directory of such an image.
const workPath = "work"

// Training is an image that trains. What changes seldom has a layer of its own, and is sent once:
//
//	/usr/local/bin/gorun, /etc, /tmp    as in an image that serves
//	/work                               the working directory with the files; anybody may write there
//	/train                              the program
//
// It names no user, because SageMaker's folders belong to root. It runs as any other user too.
type Training struct {
	Gorun   string // files of this machine,
	Program string // for Linux on one architecture
	Title   string // what people call the program
	Files   []File
	Base    string // an OCI layout with the image to build on; "" for none
	GPU     bool   // NVIDIA's container runtime is to add the driver
}

// Write writes the image to the folder to, as an OCI layout. The folder must not exist, and
// appears whole. The same files give the same digest.
func (t Training) Write(ctx context.Context, to string) (made Image, err error) {
	if _, err := os.Lstat(to); err == nil {
		return made, fmt.Errorf("%s exists: remove it, or name another folder", to)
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
		if config, layers, err = l.adopt(t.Base, platform); err != nil {
			return made, err
		}
		system = slices.DeleteFunc(system, func(e entry) bool { return e.name == passwdPath }) // it has its own users
	}
	parts := []struct {
		comment string
		entries []entry
		packed
	}{
		{comment: "gorun", entries: system},
		{comment: "files", entries: workFiles(t.Files)},
		{comment: "program " + t.Title, entries: []entry{{name: TrainingProgram[1:], mode: 0o755, path: t.Program}}},
	}
	packing, ctx := errgroup.WithContext(ctx)
	for i := range parts {
		packing.Go(func() (err error) {
			parts[i].packed, err = l.layer(ctx, parts[i].entries)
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

// platform is what gorun and the program both run on.
func (t Training) platform() (ocispec.Platform, error) {
	platform, err := platformOf(t.Gorun)
	if err != nil {
		return platform, err
	}
	arch, err := Architecture(t.Program, t.Base != "")
	switch {
	case err != nil:
		return platform, fmt.Errorf("%w: name its Go source, build it for Linux with CGO_ENABLED=0, or add libraries with --base IMAGE", err)
	case arch != platform.Architecture:
		return platform, fmt.Errorf("%s is for %s, and the image's gorun for %s: name one for %s with --gorun", t.Program, arch, platform.Architecture, arch)
	}
	return platform, nil
}

// environment adds what gorun needs to that of the base.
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

//go:build !train

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/image"
	"github.com/gorun-ml/gorun/serving/registry"
)

// platformsOfImages are those that gorun is built for.
var platformsOfImages = []string{"linux/amd64", "linux/arm64", "linux/riscv64"}

// imaging is gorun image, as typed.
type imaging struct {
	program, output       string
	files                 []string
	platform, base, gorun string
	gpu, plain            bool

	to, from *registry.Repository // of output and base; nil for none
}

func (c *command) trainingImageCommand() *cobra.Command {
	var o imaging
	cmd := &cobra.Command{
		Use: "image PROGRAM -o {HOST/NAME:TAG|FILE.tar|FOLDER}", Short: "Make a container image that trains", DisableFlagsInUseLine: true,
		Long: "Make a container image of a training program and gorun, without a container\n" +
			"engine. It trains on Kubernetes, SageMaker, Vertex AI and Azure ML; its\n" +
			"arguments go to the program. The same source and gorun give the same digest.",
		Example: "  gorun image train.go -o registry.example.com/digits-train:1",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || o.output == "" {
				return launcher.Usage("image: of which program, to where? gorun image PROGRAM -o {HOST/NAME:TAG|FILE.tar|FOLDER}")
			}
			o.program = args[0]
			if err := o.check(plainly(cmd, o.plain)); err != nil {
				return refused("image", err)
			}
			log, err := c.logger()
			if err != nil {
				return err
			}
			var unbuilt *launcher.Refusal // it has the compiler's lines
			err = c.untilSignalled(cmd, "image", func(ctx context.Context) error {
				made, err := o.make(log.WithContext(ctx))
				if err != nil {
					errors.As(err, &unbuilt)
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s trains with %s on %s, %s: %s\n", o.output, o.program, made.Platform, inBytes(made.Bytes), made.Digest)
				return err
			})
			if err != nil && unbuilt != nil {
				return unbuilt
			}
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&o.output, "output", "o", "", "`HOST/NAME:TAG`, FILE.tar, or a folder")
	f.StringArrayVar(&o.files, "file", nil, "the program finds `PATH` in its folder")
	f.StringVar(&o.platform, "platform", "", "`linux/amd64` (default) or linux/arm64")
	f.StringVar(&o.base, "base", "", "build on `HOST/NAME:TAG`, for its libraries")
	f.BoolVar(&o.gpu, "gpu", false, "build for GPUs; needs a --base with glibc")
	f.StringVar(&o.gorun, "gorun", "", "the image's gorun, a `FILE` (default: this one)")
	f.BoolVar(&o.plain, "plain-http", false, "speak HTTP without TLS to registries")
	_ = cmd.RegisterFlagCompletionFunc("platform", cobra.FixedCompletions(platformsOfImages, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	return cmd
}

// check refuses what it can before anything is compiled, and opens the repositories.
func (o *imaging) check(plain registry.Plain) (err error) {
	switch versions, _ := bundle.Versions(o.program); { // most programs are no folders
	case o.platform != "" && !slices.Contains(platformsOfImages, o.platform):
		return fmt.Errorf("--platform %q: want one of %s", o.platform, strings.Join(platformsOfImages, ", "))
	case launcher.IsPython(o.program):
		return fmt.Errorf("%s: Python needs its packages: install them and gorun by a Dockerfile, with ENTRYPOINT [\"gorun\", \"node\", %q]", o.program, filepath.Base(o.program))
	case len(versions) > 0 && bundle.Verify(o.program) == nil:
		return fmt.Errorf("%s: is a bundle: for an image that serves it, type gorun bundle image", o.program)
	case o.gpu && o.base == "":
		return errors.New("--gpu: NVIDIA's driver needs glibc: add an image that has it, as in --base docker.io/library/debian:stable-slim")
	case o.gpu && cmp.Or(o.platform, platformsOfImages[0]) != platformsOfImages[0]:
		return fmt.Errorf("--gpu: is for %s only", platformsOfImages[0])
	}
	if o.base != "" {
		if o.from, err = registry.Open(o.base, plain); err != nil {
			return fmt.Errorf("--base: %w", err)
		}
	}
	if location.CheckFile(o.output) != nil {
		return fmt.Errorf("-o %s: want HOST/NAME:TAG, without a scheme, or a path", o.output)
	}
	if inRegistry(o.output) {
		if o.to, err = registry.Open(o.output, plain); err != nil {
			return fmt.Errorf("-o: %w", err)
		}
		return nil
	}
	if strings.Contains(filepath.Base(o.output), ":") && !strings.HasPrefix(o.output, ".") && !filepath.IsAbs(o.output) {
		return fmt.Errorf("-o %s: which registry? want HOST/NAME:TAG, as in docker.io/me/digits:1; for a folder type ./%[1]s", o.output)
	}
	if _, err := os.Lstat(o.output); err == nil {
		return fmt.Errorf("%s exists: remove it, or name another", o.output)
	}
	return nil
}

// make builds the image and puts it where it is wanted.
func (o *imaging) make(ctx context.Context) (made image.Image, err error) {
	t := image.Training{Title: titleOf(o.program), GPU: o.gpu}
	if t.Files, err = image.Collect(o.files); err != nil {
		return made, fmt.Errorf("--file %w", err)
	}
	temp, err := os.MkdirTemp("", "gorun-image-")
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	arch, err := o.programs(ctx, &t, temp)
	if err != nil {
		return made, err
	}
	if o.from != nil {
		t.Base = filepath.Join(temp, "base")
		if err := registry.PullImage(ctx, o.from, arch, t.Base); err != nil {
			return made, fmt.Errorf("--base for linux/%s: %w", arch, err)
		}
	}
	if o.to == nil && filepath.Ext(o.output) != ".tar" {
		return t.Write(ctx, o.output)
	}
	layout := filepath.Join(temp, "layout")
	if made, err = t.Write(ctx, layout); err != nil {
		return made, err
	}
	if o.to == nil {
		return made, image.Archive(ctx, o.output, layout)
	}
	_, err = registry.PushImage(ctx, layout, made.Tag, o.to)
	return made, err
}

// programs gives the image its program and a gorun, and returns their architecture. A program
// that is built already has its own; source is built for what most clusters have.
func (o *imaging) programs(ctx context.Context, t *image.Training, folder string) (arch string, err error) {
	build := launcher.Portable{Architecture: strings.TrimPrefix(cmp.Or(o.platform, platformsOfImages[0]), "linux/"), Folder: folder, Progress: os.Stderr}
	if t.Program, err = build.Program(ctx, o.program, o.gpu); err != nil {
		return "", err
	}
	if arch, err = image.Architecture(t.Program, true); err != nil {
		return "", fmt.Errorf("%w: name Go source, or a program that is built for Linux", err)
	}
	if o.platform != "" && arch != build.Architecture {
		return "", fmt.Errorf("--platform %s: %s is built for %s: name its source", o.platform, o.program, arch)
	}
	if t.Gorun = o.gorun; t.Gorun != "" {
		return arch, nil
	}
	if t.Gorun, err = itself(); err != nil {
		return "", err
	}
	if own, _ := image.Architecture(t.Gorun, false); own != arch { // "" for one that can't run there
		build.Architecture = arch
		t.Gorun, err = build.Gorun(ctx, o.program)
	}
	return arch, err
}

// titleOf is what people call a program: train for train.go, mnist for ./mnist and mnist/main.go.
func titleOf(program string) string {
	if whole, err := filepath.Abs(program); err == nil {
		program = whole
	}
	if filepath.Base(program) == "main.go" {
		program = filepath.Dir(program)
	}
	return strings.TrimSuffix(strings.TrimSuffix(filepath.Base(program), ".go"), ".py")
}

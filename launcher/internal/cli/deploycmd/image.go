// Package deploycmd implements the commands that prepare a deployment: image builds a container image of a training
// program, and kube writes Kubernetes manifests.
package deploycmd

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

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/image"
	"github.com/gorun-ml/gorun/serving/registry"
)

// Commands returns gorun image and gorun kube.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{trainingImageCommand(env), kubeCommand(env)}
}

// imagePlatforms are the valid values of gorun image --platform. The first is the default.
var imagePlatforms = []string{"linux/amd64", "linux/arm64", "linux/riscv64"}

// imageFlags holds the arguments and flags of gorun image.
type imageFlags struct {
	program, output       string
	files                 []string
	platform, base, gorun string
	gpu, plain            bool

	to, from *registry.Repository // repositories of output and base; nil if not in a registry
}

func trainingImageCommand(env *cli.Env) *cobra.Command {
	var o imageFlags
	cmd := &cobra.Command{
		Use: "image PROGRAM -o {HOST/NAME:TAG|FILE.tar|DIR}", Short: "Build a container image for a training program", DisableFlagsInUseLine: true,
		Long: `Build a container image of a training program and gorun, without a container
engine. The image runs on Kubernetes, SageMaker, Vertex AI and Azure ML, and
passes its arguments to the program. The build is reproducible: the same source
and gorun produce the same digest.`,
		Example: "  gorun image train.go -o registry.example.com/digits-train:1",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || o.output == "" {
				return launcher.Usage("image: expected a program and -o; usage: gorun image PROGRAM -o {HOST/NAME:TAG|FILE.tar|DIR}")
			}
			o.program = args[0]
			if err := o.check(modelarg.PlainHTTP(cmd, o.plain)); err != nil {
				return cli.Refuse("image", err)
			}
			log, err := env.Logger()
			if err != nil {
				return err
			}
			var unbuilt *launcher.Refusal // a build failure, with the compiler's output
			err = modelarg.Transfer(env, cmd, "image", func(ctx context.Context) error {
				made, err := o.build(log.WithContext(ctx))
				if err != nil {
					errors.As(err, &unbuilt)
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s trains with %s on %s, %s: %s\n",
					o.output, o.program, made.Platform, bytesize.Decimal(made.Bytes, bytesize.ThreeDigits), made.Digest)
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
	f.StringVarP(&o.output, "output", "o", "", "write to `HOST/NAME:TAG`, FILE.tar or a directory")
	f.StringArrayVar(&o.files, "file", nil, "copy `PATH` into the program's directory")
	f.StringVar(&o.platform, "platform", "", "build for `linux/amd64` (default) or linux/arm64")
	f.StringVar(&o.base, "base", "", "use `HOST/NAME:TAG` as the base image")
	f.BoolVar(&o.gpu, "gpu", false, "build for GPUs; needs a --base with glibc")
	f.StringVar(&o.gorun, "gorun", "", "gorun executable `FILE` to use (default: this one)")
	f.BoolVar(&o.plain, "plain-http", false, "connect to registries by HTTP without TLS")
	_ = cmd.RegisterFlagCompletionFunc("platform", cobra.FixedCompletions(imagePlatforms, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	return cmd
}

// check validates the flags of gorun image before anything is compiled, and opens the registry repositories of the
// output and base images.
func (o *imageFlags) check(plain registry.Plain) (err error) {
	switch versions, _ := bundle.Versions(o.program); { // usually fails, since most programs are not directories
	case o.platform != "" && !slices.Contains(imagePlatforms, o.platform):
		return fmt.Errorf("--platform %q: want one of %s", o.platform, strings.Join(imagePlatforms, ", "))
	case launcher.IsPython(o.program):
		return fmt.Errorf("%s: a Python program needs its packages; install them and gorun in a Dockerfile, "+
			"with ENTRYPOINT [\"gorun\", \"node\", %q]", o.program, filepath.Base(o.program))
	case len(versions) > 0 && bundle.Verify(o.program) == nil:
		return fmt.Errorf("%s: this is a bundle; to build an image that serves it, use gorun bundle image", o.program)
	case o.gpu && o.base == "":
		return errors.New("--gpu: NVIDIA's driver needs glibc: add a base image that has it, as in --base docker.io/library/debian:stable-slim")
	case o.gpu && cmp.Or(o.platform, imagePlatforms[0]) != imagePlatforms[0]:
		return fmt.Errorf("--gpu: supported only on %s", imagePlatforms[0])
	}
	if o.base != "" {
		if o.from, err = registry.Open(o.base, plain); err != nil {
			return fmt.Errorf("--base: %w", err)
		}
	}
	if location.CheckFile(o.output) != nil {
		return fmt.Errorf("-o %s: want HOST/NAME:TAG, without a scheme, or a path", o.output)
	}
	if modelarg.InRegistry(o.output) {
		if o.to, err = registry.Open(o.output, plain); err != nil {
			return fmt.Errorf("-o: %w", err)
		}
		return nil
	}
	if strings.Contains(filepath.Base(o.output), ":") && !strings.HasPrefix(o.output, ".") && !filepath.IsAbs(o.output) {
		return fmt.Errorf("-o %s: missing registry; use HOST/NAME:TAG, as in docker.io/me/digits:1, or for a directory ./%[1]s", o.output)
	}
	if _, err := os.Lstat(o.output); err == nil {
		return fmt.Errorf("%s already exists; remove it or choose another name", o.output)
	}
	return nil
}

// build builds the training container image and writes it to the registry, tar file or directory that -o names.
func (o *imageFlags) build(ctx context.Context) (made image.Image, err error) {
	t := image.Training{Title: programName(o.program), GPU: o.gpu}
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

// programs sets the paths of the training program and the gorun executable in t, compiling them into folder if
// necessary, and returns their CPU architecture. A prebuilt program determines the architecture. Source is built
// for --platform, by default amd64.
func (o *imageFlags) programs(ctx context.Context, t *image.Training, folder string) (arch string, err error) {
	build := launcher.Portable{Architecture: strings.TrimPrefix(cmp.Or(o.platform, imagePlatforms[0]), "linux/"), Folder: folder, Progress: os.Stderr}
	if t.Program, err = build.Program(ctx, o.program, o.gpu); err != nil {
		return "", err
	}
	if arch, err = image.Architecture(t.Program, true); err != nil {
		return "", fmt.Errorf("%w: pass Go source, or an executable built for Linux", err)
	}
	if o.platform != "" && arch != build.Architecture {
		return "", fmt.Errorf("--platform %s: %s is built for %s: pass its source instead", o.platform, o.program, arch)
	}
	if t.Gorun = o.gorun; t.Gorun != "" {
		return arch, nil
	}
	if t.Gorun, err = cli.Executable(); err != nil {
		return "", err
	}
	if own, _ := image.Architecture(t.Gorun, false); own != arch { // own is "" if this gorun cannot run in a container
		build.Architecture = arch
		t.Gorun, err = build.Gorun(ctx, o.program)
	}
	return arch, err
}

// programName returns a program's short name: train for train.go, and mnist for ./mnist or mnist/main.go.
func programName(program string) string {
	if whole, err := filepath.Abs(program); err == nil {
		program = whole
	}
	if filepath.Base(program) == "main.go" {
		program = filepath.Dir(program)
	}
	return strings.TrimSuffix(strings.TrimSuffix(filepath.Base(program), ".go"), ".py")
}

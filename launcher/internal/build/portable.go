package build

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// module is gorun's module path.
const module = "github.com/gorun-ml/gorun"

// Portable cross-compiles programs for Linux, without cgo and local paths.
type Portable struct {
	Architecture string   // as GOARCH
	Folder       string   // output directory
	Progress     *os.File // receives the progress of a long build
}

// Program returns the executable that a job would run for program. Go source is compiled, with GPU support if gpu
// is set.
func (p Portable) Program(ctx context.Context, program string, gpu bool) (file string, err error) {
	t, err := resolve(ctx, program)
	if err != nil || t.executable != "" {
		return t.executable, err
	}
	return p.build(ctx, t, program, "program", gpu)
}

// Gorun builds the gorun command at the version that the program's module requires.
func (p Portable) Gorun(ctx context.Context, program string) (file string, err error) {
	t, err := resolve(ctx, program)
	if err != nil {
		return "", err
	}
	out, err := goCommand(ctx, t.dir, nil, "list", "-m", "-f", "{{.Dir}}", module).Output()
	source := strings.TrimSpace(string(out))
	if err != nil || source == "" {
		return "", words.Refuse("the image needs a gorun for linux/%s, but the module of %s doesn't include gorun's source: "+
			"pass a binary built with CGO_ENABLED=0 as --gorun FILE", p.Architecture, program)
	}
	return p.build(ctx, target{pkg: "./launcher/gorun", dir: source, name: "gorun", env: []string{"GOWORK=off"}}, "gorun", "gorun", false)
}

func (p Portable) build(ctx context.Context, t target, program, folder string, gpu bool) (string, error) {
	t.env = append(t.env, "GOOS=linux", "GOARCH="+p.Architecture, "CGO_ENABLED=0")
	t.flags = []string{"-trimpath", "-ldflags=-s -w"}
	folder = filepath.Join(p.Folder, folder)
	if err := os.Mkdir(folder, 0o700); err != nil {
		return "", err
	}
	b, err := t.build(ctx, program, folder, gpu, journal.NewSink(p.Progress))
	return b.Path, err
}

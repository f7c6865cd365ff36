package launcher

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// module is where gorun's source is.
const module = "github.com/gorun-ml/gorun"

// Portable builds programs for Linux on another machine: without cgo, and without this machine's
// paths, so that the same source gives the same bytes.
type Portable struct {
	Architecture string   // as GOARCH
	Folder       string   // takes what is built
	Progress     *os.File // hears how far a long build is
}

// Program is the file that a job would run for PROGRAM. Source is built, with support for GPUs if asked for.
func (p Portable) Program(ctx context.Context, program string, gpu bool) (file string, err error) {
	t, err := resolve(ctx, program)
	if err != nil || t.executable != "" {
		return t.executable, err
	}
	return p.build(ctx, t, program, "program", gpu)
}

// Gorun builds the command gorun, in the version that the module of a program requires.
func (p Portable) Gorun(ctx context.Context, program string) (file string, err error) {
	t, err := resolve(ctx, program)
	if err != nil {
		return "", err
	}
	out, err := goCommand(ctx, t.dir, nil, "list", "-m", "-f", "{{.Dir}}", module).Output()
	source := strings.TrimSpace(string(out))
	if err != nil || source == "" {
		return "", refuse("the image needs a gorun for linux/%s, and the module of %s doesn't have its source: name one, built with CGO_ENABLED=0, with --gorun FILE", p.Architecture, program)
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
	return b.path, err
}

// CheckFlags refuses options that make no sense, for a job that another machine will launch.
func (o Options) CheckFlags() error {
	o.Hosts = make([]hosts.Host, 1) // this machine's limits don't count
	return o.check()
}

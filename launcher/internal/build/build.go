// Package build turns the PROGRAM argument into the executable that ranks run. It resolves files, packages and
// scripts, compiles Go source while showing progress, and identifies the program's version.
//
// Problems that the user can fix are returned as a [words.Refusal].
package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Binary is the executable that ranks run.
type Binary struct {
	Path   string
	Source bool          // built from Go source
	Held   *process.Held // pins the file in case it is replaced during the job; may be nil

	name string        // display name of the source
	took time.Duration // duration of the build
}

// goSetting returns the value of a go env setting. It returns "" if there is no go command, which the build then
// reports.
func goSetting(ctx context.Context, dir, name string) string {
	cmd := exec.CommandContext(ctx, "go", "env", name)
	cmd.Dir = dir
	set, _ := cmd.Output()
	return strings.TrimSpace(string(set))
}

// withTag returns a -tags flag that adds tag to the build tags in the user's GOFLAGS.
func withTag(ctx context.Context, dir, tag string) string {
	for _, f := range strings.Fields(goSetting(ctx, dir, "GOFLAGS")) {
		if tags, ok := strings.CutPrefix(strings.TrimPrefix(f, "-"), "-tags="); ok {
			tag = tags + "," + tag
		}
	}
	return "-tags=" + tag
}

// Program returns the executable for the PROGRAM argument. Go source is compiled into folder, once for all ranks,
// with GPU support if gpu is set. A long build shows its progress on the terminal or log that sink writes to,
// unless sink is nil.
func Program(ctx context.Context, program, folder string, gpu bool, sink *journal.Sink) (Binary, error) {
	t, err := resolve(ctx, program)
	if err != nil {
		return Binary{}, err
	}
	if t.executable != "" {
		b := Binary{Path: t.executable}
		file := program
		if !strings.ContainsRune(program, filepath.Separator) {
			file = t.executable
		}
		if why := process.FromWindows(t.executable, file); why != "" {
			return Binary{}, words.Refuse("%s: %s", program, why)
		}
		if strings.ContainsRune(program, filepath.Separator) {
			b.Held = process.Hold(b.Path, filepath.Join(folder, "bin"))
		}
		return b, nil
	}
	if err := checkExecutableDir(folder); err != nil {
		return Binary{}, err
	}
	return t.build(ctx, program, folder, gpu, sink)
}

// build compiles the target's Go source into an executable in folder/bin. program is the name that the user typed,
// for error messages.
func (t target) build(ctx context.Context, program, folder string, gpu bool, sink *journal.Sink) (Binary, error) {
	began := time.Now()
	b := Binary{Path: filepath.Join(folder, "bin", t.command()), Source: true, name: t.name}
	flags := slices.Clone(t.flags)
	if gpu {
		flags = append(flags, withTag(ctx, t.dir, "gpu"))
	}
	output, err := compile(ctx, t, b.Path, sink, flags...)
	if err != nil && strings.Contains(output, "-buildvcs=false") { // git refuses to read a repository that another user owns
		output, err = compile(ctx, t, b.Path, sink, append(flags, "-buildvcs=false")...)
	}
	b.took = time.Since(began)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return Binary{}, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return Binary{}, words.Refuse("%s: cannot build: the go command is not in PATH; install Go, or pass a prebuilt program", program)
	default:
		if lacks := untidy(output); lacks != "" {
			return Binary{}, words.Refuse("%s could not be built: %s: run go mod tidy%s", program, lacks, t.where())
		}
		r := words.Refuse("%s does not compile:", program)
		for line := range strings.Lines(output) {
			if remedy := buildRemedy(line); remedy != "" {
				return Binary{}, words.Refuse("%s could not be built: %s%s", program, strings.TrimSpace(line), remedy)
			}
			r.Lines = append(r.Lines, strings.TrimRight(line, "\r\n"))
		}
		if len(r.Lines) == 0 {
			r.Lines = []string{err.Error()}
		}
		if hint := t.siblingsHint(program, output); hint != "" {
			r.Lines = append(r.Lines, hint)
		}
		return Binary{}, r
	}
	if info, err := os.Stat(b.Path); err != nil || info.Mode()&0o111 == 0 {
		return Binary{}, words.Refuse("%s: is not a package main: there is nothing to run", program)
	}
	return b, nil
}

// compile runs go build and returns its error output.
func compile(ctx context.Context, t target, path string, sink *journal.Sink, flags ...string) (output string, err error) {
	progress := &progressWriter{sink: sink, now: buildState{name: t.name, done: map[string]bool{}}}
	env := slices.Clone(t.env)
	if goSetting(ctx, t.dir, "GOTMPDIR") == "" { // a killed go command leaves temporary files behind
		env = append(env, "GOTMPDIR="+filepath.Dir(filepath.Dir(path)))
	}
	cmd := goCommand(ctx, t.dir, env, slices.Concat([]string{"build", "-v", "-o", path}, flags, []string{"--", t.source()})...)
	cmd.Stdout, cmd.Stderr = progress, progress
	watched, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		stale := []string{"list", "-deps", "-f", "{{if .Stale}}{{.ImportPath}}{{end}}"}
		progress.show(watched, goCommand(watched, t.dir, env, slices.Concat(stale, flags, []string{"--", t.source()})...))
	})
	runtime.LockOSThread() // the parent-death signal is tied to the starting thread
	err = cmd.Run()
	runtime.UnlockOSThread()
	stop()
	watching.Wait()
	return progress.errorOutput(), err
}

// goCommand returns a go command with extra environment variables. The command and its compilers are killed when
// ctx is done or this process exits.
func goCommand(ctx context.Context, dir string, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	// The build runs git to find the commit. If git is killed, it must not leave the repository locked.
	cmd.Env = append(append(cmd.Environ(), "GIT_OPTIONAL_LOCKS=0"), env...)
	cmd.SysProcAttr = process.GroupOfItsOwn()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	return cmd
}

// Describe returns text such as "built train (1.2s) · ", which begins the job's first line of output. It returns ""
// if nothing was built.
func (b Binary) Describe() string {
	if !b.Source {
		return ""
	}
	return fmt.Sprintf("built %s (%s) · ", b.name, words.Lasted(b.took))
}

// ForGPU reports whether to build with GPU support, given the value of --device. That requires linux/amd64, and
// either a GPU driver or an explicit request for CUDA.
func ForGPU(device, system, arch string, driver bool) bool {
	on := cmp.Or(device, control.DeviceDefault)
	return system == "linux" && arch == "amd64" && on != control.DeviceCPU &&
		(driver || strings.HasPrefix(on, control.DeviceCUDA))
}

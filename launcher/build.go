package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	gobuild "go/build"
	"io/fs"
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

// binary is what ranks execute.
type binary struct {
	path   string
	source bool   // built from Go source
	name   string // what was built, for people
	took   time.Duration
	held   *process.Held // where another may take its place meanwhile; nil for none
}

// target is what PROGRAM names, before anything is built.
type target struct {
	executable string // path, if it is one
	pkg        string // else what go build is given
	dir        string // where go build runs; "" for here
	name       string // for people

	env, flags []string // of go build, for a program that is to run elsewhere
}

// resolve says what PROGRAM names: a .go file, an executable, or a package, in this order.
func resolve(ctx context.Context, program string) (target, error) {
	info, err := os.Stat(program)
	switch {
	case strings.HasSuffix(program, ".go"):
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return target{}, refuse("%s: no such file", program)
		case err != nil:
			return target{}, refuse("%s: %v", program, words.Reason(err))
		case info.IsDir():
			return target{}, refuse("%s: is a folder, want a .go file", program)
		}
		t := target{pkg: program, name: filepath.Dir(program)}
		if t.name == "." {
			t.name = program
		}
		return inItsModule(t, filepath.Dir(program))
	case !strings.ContainsRune(program, filepath.Separator) && program != "." && program != "..":
		path, bad := exec.LookPath(program)
		if bad == nil {
			return target{executable: path}, nil
		}
		if err == nil && info.IsDir() {
			return folder(program)
		}
		if err == nil {
			return target{}, notInPath(program)
		}
		return target{}, nowhere(program)
	case err == nil && info.IsDir():
		return folder(program)
	case err == nil && info.Mode()&0o111 == 0:
		return target{}, refuse("%s: is not executable: chmod +x it, or name its interpreter, as in gorun %s %s", program, cmp.Or(process.InterpreterOf(program), "python3"), program)
	case err == nil:
		path, err := filepath.Abs(program)
		return target{executable: path}, err
	case !errors.Is(err, fs.ErrNotExist):
		return target{}, refuse("%s: %v", program, words.Reason(err))
	case filepath.IsAbs(program) || strings.HasPrefix(program, "."):
		return target{}, refuse("%s: no such file or folder", program)
	}
	// Perhaps an import path.
	out, err := exec.CommandContext(ctx, "go", "list", "-find", "-f", "{{.Name}}", "--", program).Output()
	switch {
	case err != nil:
		return target{}, refuse("%s: no such file, folder or Go package", program)
	case strings.TrimSpace(string(out)) != "main":
		return target{}, refuse("%s: is package %s, want a package main", program, strings.TrimSpace(string(out)))
	}
	return target{pkg: program, name: program}, nil
}

func folder(dir string) (target, error) {
	sources, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(sources) == 0 {
		return target{}, refuse("%s: is a folder without .go files, want a Go package or a program", dir)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return target{}, refuse("%s: %v", dir, err)
	}
	name := filepath.Clean(dir)
	if name == "." {
		name = filepath.Base(abs)
	}
	return inItsModule(target{pkg: abs, name: name}, dir)
}

// inItsModule makes go build run in the module that a source belongs to. One that belongs
// to none is built in the module of the working directory.
func inItsModule(t target, dir string) (target, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return target{}, refuse("%s: %v", t.name, err)
	}
	here, err := os.Getwd()
	if err != nil {
		return target{}, refuse("working directory: %v", err)
	}
	if theirs := moduleRoot(dir); theirs != "" && theirs != moduleRoot(here) {
		t.dir = dir
		if strings.HasSuffix(t.pkg, ".go") {
			t.pkg = filepath.Base(t.pkg)
		}
	}
	return t, nil
}

func moduleRoot(dir string) string {
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		up := filepath.Dir(dir)
		if up == dir {
			return ""
		}
		dir = up
	}
}

// command names what is built as its users know it: train for train.go, mnist for ./mnist.
func (t target) command() string {
	return strings.TrimSuffix(filepath.Base(t.pkg), ".go")
}

// source is what go build is given: the folder of a file that is all of its package, as only a
// package's program says which commit it was built from.
func (t target) source() string {
	dir, err := filepath.Abs(filepath.Join(t.dir, filepath.Dir(t.pkg)))
	if !strings.HasSuffix(t.pkg, ".go") || err != nil || moduleRoot(dir) == "" {
		return t.pkg
	}
	p, err := gobuild.ImportDir(dir, 0)
	if err != nil || len(p.GoFiles) != 1 || p.GoFiles[0] != filepath.Base(t.pkg) || len(p.CgoFiles) > 0 {
		return t.pkg
	}
	return dir
}

// goSetting is one of the user's settings of the go command. Without a go command it is empty, and the
// build says why.
func goSetting(ctx context.Context, dir, name string) string {
	cmd := exec.CommandContext(ctx, "go", "env", name)
	cmd.Dir = dir
	set, _ := cmd.Output()
	return strings.TrimSpace(string(set))
}

// withTag is the flag that adds a build tag to those that the user has set for all builds.
func withTag(ctx context.Context, dir, tag string) string {
	for _, f := range strings.Fields(goSetting(ctx, dir, "GOFLAGS")) {
		if tags, ok := strings.CutPrefix(strings.TrimPrefix(f, "-"), "-tags="); ok {
			tag = tags + "," + tag
		}
	}
	return "-tags=" + tag
}

// build makes the program executable, once for all ranks, with support for GPUs if asked for.
// What it builds goes into folder; to, if not nil, is told how far a long build is.
func build(ctx context.Context, program, folder string, gpu bool, to *journal.Sink) (binary, error) {
	t, err := resolve(ctx, program)
	if err != nil {
		return binary{}, err
	}
	if t.executable != "" {
		b := binary{path: t.executable, name: program}
		file := program
		if !strings.ContainsRune(program, filepath.Separator) {
			file = t.executable
		}
		if why := process.FromWindows(t.executable, file); why != "" {
			return binary{}, refuse("%s: %s", program, why)
		}
		if strings.ContainsRune(program, filepath.Separator) {
			b.held = process.Hold(b.path, filepath.Join(folder, "bin"))
		}
		return b, nil
	}
	if err := mayRun(folder); err != nil {
		return binary{}, err
	}
	return t.build(ctx, program, folder, gpu, to)
}

// build compiles a target that is source, which its user calls program.
func (t target) build(ctx context.Context, program, folder string, gpu bool, to *journal.Sink) (binary, error) {
	began := time.Now()
	b := binary{path: filepath.Join(folder, "bin", t.command()), source: true, name: t.name}
	flags := slices.Clone(t.flags)
	if gpu {
		flags = append(flags, withTag(ctx, t.dir, "gpu"))
	}
	said, err := compile(ctx, t, b.path, to, flags...)
	if err != nil && strings.Contains(said, "-buildvcs=false") { // git doesn't tell: the folder is somebody else's
		said, err = compile(ctx, t, b.path, to, append(flags, "-buildvcs=false")...)
	}
	b.took = time.Since(began)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return binary{}, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return binary{}, refuse("%s: the go command that builds it is not in PATH: install Go, or give a program that is built already", program)
	default:
		if lacks := untidy(said); lacks != "" {
			return binary{}, refuse("%s could not be built: %s: run go mod tidy%s", program, lacks, t.where())
		}
		r := refuse("%s does not compile:", program)
		for line := range strings.Lines(said) {
			if remedy := hindered(line); remedy != "" {
				return binary{}, refuse("%s could not be built: %s%s", program, strings.TrimSpace(line), remedy)
			}
			r.Lines = append(r.Lines, strings.TrimRight(line, "\r\n"))
		}
		if len(r.Lines) == 0 {
			r.Lines = []string{err.Error()}
		}
		if hint := t.siblingsHint(program, said); hint != "" {
			r.Lines = append(r.Lines, hint)
		}
		return binary{}, r
	}
	if info, err := os.Stat(b.path); err != nil || info.Mode()&0o111 == 0 {
		return binary{}, refuse("%s: is not a package main: there is nothing to run", program)
	}
	return b, nil
}

// siblingsHint explains an undefined name in a .go file whose package has other files, which the
// build has left out. In other cases it returns "".
func (t target) siblingsHint(program, said string) string {
	missing := strings.Contains(said, " undefined") || strings.Contains(said, "function main is undeclared")
	if !strings.HasSuffix(t.pkg, ".go") || !missing {
		return ""
	}
	dir := filepath.Dir(program)
	if p, err := gobuild.ImportDir(dir, 0); err != nil || len(p.GoFiles)+len(p.CgoFiles) < 2 {
		return ""
	}
	if filepath.IsLocal(dir) && dir != "." {
		dir = "./" + dir
	}
	return fmt.Sprintf("only %s was compiled: for a program of several files, name its folder, as in gorun %s", program, dir)
}

// compile runs go build, and returns what it says is wrong.
func compile(ctx context.Context, t target, path string, to *journal.Sink, flags ...string) (said string, err error) {
	shown := &builder{to: to, now: building{name: t.name, done: map[string]bool{}}}
	env := slices.Clone(t.env)
	if goSetting(ctx, t.dir, "GOTMPDIR") == "" { // a go command that is killed leaves its files
		env = append(env, "GOTMPDIR="+filepath.Dir(filepath.Dir(path)))
	}
	cmd := goCommand(ctx, t.dir, env, slices.Concat([]string{"build", "-v", "-o", path}, flags, []string{"--", t.source()})...)
	cmd.Stdout, cmd.Stderr = shown, shown
	watched, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		stale := []string{"list", "-deps", "-f", "{{if .Stale}}{{.ImportPath}}{{end}}"}
		shown.show(watched, goCommand(watched, t.dir, env, slices.Concat(stale, flags, []string{"--", t.source()})...))
	})
	runtime.LockOSThread() // what ends the group with this process goes by the thread
	err = cmd.Run()
	runtime.UnlockOSThread()
	stop()
	watching.Wait()
	return shown.wrong(), err
}

// goCommand is a go command, with some more variables, that ends with ctx and with this process, and
// with it the compilers that it has started.
func goCommand(ctx context.Context, dir string, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	// The build asks git for the commit. If it is killed then, git must not leave the repository locked.
	cmd.Env = append(append(cmd.Environ(), "GIT_OPTIONAL_LOCKS=0"), env...)
	cmd.SysProcAttr = process.GroupOfItsOwn()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	return cmd
}

// describe is the beginning of the first line of a job.
func (b binary) describe() string {
	if !b.source {
		return ""
	}
	return fmt.Sprintf("built %s (%s) · ", b.name, words.Lasted(b.took))
}

// forGPU says whether programs are built with support for GPUs: where that is asked for, or of
// use.
func (o *Options) forGPU(system, arch string, driver bool) bool {
	on := cmp.Or(o.Device, control.DeviceDefault)
	return system == "linux" && arch == "amd64" && on != control.DeviceCPU &&
		(driver || strings.HasPrefix(on, control.DeviceCUDA))
}

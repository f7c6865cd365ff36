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

// A binary is the executable that ranks run.
type binary struct {
	path   string
	source bool   // built from Go source
	name   string // display name of the program
	took   time.Duration
	held   *process.Held // pins the file in case it is replaced during the job; may be nil
}

// A target is the resolved PROGRAM argument, before anything is built.
type target struct {
	executable string // path, if PROGRAM is an executable
	pkg        string // otherwise, the argument for go build
	dir        string // where go build runs; "" for the working directory
	name       string // display name

	env, flags []string // extra environment variables and flags for go build, when cross-compiling
}

// resolve interprets PROGRAM as a .go file, an executable or a package, in that order.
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
			return target{}, refuse("%s: is a directory, want a .go file", program)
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
		return target{}, notFound(program)
	case err == nil && info.IsDir():
		return folder(program)
	case err == nil && info.Mode()&0o111 == 0:
		interpreter := cmp.Or(process.InterpreterOf(program), "python3")
		return target{}, refuse("%s: is not executable: chmod +x it, or name its interpreter, as in gorun %s %s",
			program, interpreter, program)
	case err == nil:
		path, err := filepath.Abs(program)
		return target{executable: path}, err
	case !errors.Is(err, fs.ErrNotExist):
		return target{}, refuse("%s: %v", program, words.Reason(err))
	case filepath.IsAbs(program) || strings.HasPrefix(program, "."):
		return target{}, refuse("%s: no such file or directory", program)
	}
	// Perhaps an import path.
	out, err := exec.CommandContext(ctx, "go", "list", "-find", "-f", "{{.Name}}", "--", program).Output()
	switch {
	case err != nil:
		return target{}, refuse("%s: no such file, directory or Go package", program)
	case strings.TrimSpace(string(out)) != "main":
		return target{}, refuse("%s: is package %s, want a package main", program, strings.TrimSpace(string(out)))
	}
	return target{pkg: program, name: program}, nil
}

func folder(dir string) (target, error) {
	sources, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(sources) == 0 {
		return target{}, refuse("%s: is a directory without .go files, want a Go package or a program", dir)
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

// inItsModule returns t, adjusted so that go build runs in the Go module that contains dir. Source outside any
// module is built in the working directory's module.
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

// command returns the executable's name: train for train.go, mnist for ./mnist.
func (t target) command() string {
	return strings.TrimSuffix(filepath.Base(t.pkg), ".go")
}

// source returns the argument for go build. If a .go file is the only file of its package, source returns the
// directory, because go build only records the commit when it builds a package.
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

// build resolves the program and, if it is Go source, compiles it into folder once for all ranks. If gpu is set, it
// includes GPU support. The last parameter receives the progress output of a long build, and may be nil.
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

// build compiles the target's Go source into an executable in folder/bin. program is the name that the user typed,
// for error messages.
func (t target) build(ctx context.Context, program, folder string, gpu bool, to *journal.Sink) (binary, error) {
	began := time.Now()
	b := binary{path: filepath.Join(folder, "bin", t.command()), source: true, name: t.name}
	flags := slices.Clone(t.flags)
	if gpu {
		flags = append(flags, withTag(ctx, t.dir, "gpu"))
	}
	said, err := compile(ctx, t, b.path, to, flags...)
	if err != nil && strings.Contains(said, "-buildvcs=false") { // git refuses to read a repository that another user owns
		said, err = compile(ctx, t, b.path, to, append(flags, "-buildvcs=false")...)
	}
	b.took = time.Since(began)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return binary{}, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return binary{}, refuse("%s: cannot build: the go command is not in PATH; install Go, or pass a prebuilt program", program)
	default:
		if lacks := untidy(said); lacks != "" {
			return binary{}, refuse("%s could not be built: %s: run go mod tidy%s", program, lacks, t.where())
		}
		r := refuse("%s does not compile:", program)
		for line := range strings.Lines(said) {
			if remedy := buildRemedy(line); remedy != "" {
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
	return fmt.Sprintf("only %s was compiled: for a program of several files, pass its directory, as in gorun %s", program, dir)
}

// compile runs go build and returns its error output.
func compile(ctx context.Context, t target, path string, to *journal.Sink, flags ...string) (said string, err error) {
	shown := &builder{to: to, now: buildState{name: t.name, done: map[string]bool{}}}
	env := slices.Clone(t.env)
	if goSetting(ctx, t.dir, "GOTMPDIR") == "" { // a killed go command leaves temporary files behind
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
	runtime.LockOSThread() // the parent-death signal is tied to the starting thread
	err = cmd.Run()
	runtime.UnlockOSThread()
	stop()
	watching.Wait()
	return shown.errorOutput(), err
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

// describe returns text such as "built train (1.2s) · ", which begins the job's first line of output. It returns ""
// if nothing was built.
func (b binary) describe() string {
	if !b.source {
		return ""
	}
	return fmt.Sprintf("built %s (%s) · ", b.name, words.Lasted(b.took))
}

// forGPU reports whether to build with GPU support. That requires linux/amd64, and either a GPU driver or an
// explicit request for CUDA.
func (o *Options) forGPU(system, arch string, driver bool) bool {
	on := cmp.Or(o.Device, control.DeviceDefault)
	return system == "linux" && arch == "amd64" && on != control.DeviceCPU &&
		(driver || strings.HasPrefix(on, control.DeviceCUDA))
}

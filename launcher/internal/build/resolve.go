package build

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

import gobuild "go/build"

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
			return target{}, words.Refuse("%s: no such file", program)
		case err != nil:
			return target{}, words.Refuse("%s: %v", program, words.Reason(err))
		case info.IsDir():
			return target{}, words.Refuse("%s: is a directory, want a .go file", program)
		}
		t := target{pkg: program, name: filepath.Dir(program)}
		if t.name == "." {
			t.name = program
		}
		return inOwnModule(t, filepath.Dir(program))
	case !strings.ContainsRune(program, filepath.Separator) && program != "." && program != "..":
		path, bad := exec.LookPath(program)
		if bad == nil {
			return target{executable: path}, nil
		}
		if err == nil && info.IsDir() {
			return resolveDir(program)
		}
		if err == nil {
			return target{}, notInPath(program)
		}
		return target{}, notFound(program)
	case err == nil && info.IsDir():
		return resolveDir(program)
	case err == nil && info.Mode()&0o111 == 0:
		interpreter := cmp.Or(process.InterpreterOf(program), "python3")
		return target{}, words.Refuse("%s: is not executable: chmod +x it, or name its interpreter, as in gorun %s %s",
			program, interpreter, program)
	case err == nil:
		path, err := filepath.Abs(program)
		return target{executable: path}, err
	case !errors.Is(err, fs.ErrNotExist):
		return target{}, words.Refuse("%s: %v", program, words.Reason(err))
	case filepath.IsAbs(program) || strings.HasPrefix(program, "."):
		return target{}, words.Refuse("%s: no such file or directory", program)
	}
	// Perhaps an import path.
	out, err := exec.CommandContext(ctx, "go", "list", "-find", "-buildvcs=false", "-f", "{{.Name}}", "--", program).Output()
	switch {
	case err != nil:
		return target{}, words.Refuse("%s: no such file, directory or Go package", program)
	case strings.TrimSpace(string(out)) != "main":
		return target{}, words.Refuse("%s: is package %s, want a package main", program, strings.TrimSpace(string(out)))
	}
	return target{pkg: program, name: program}, nil
}

func resolveDir(dir string) (target, error) {
	sources, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(sources) == 0 {
		return target{}, words.Refuse("%s: is a directory without .go files, want a Go package or a program", dir)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return target{}, words.Refuse("%s: %v", dir, err)
	}
	name := filepath.Clean(dir)
	if name == "." {
		name = filepath.Base(abs)
	}
	return inOwnModule(target{pkg: abs, name: name}, dir)
}

// inOwnModule returns t, adjusted so that go build runs in the Go module that contains dir. Source outside any
// module is built in the working directory's module.
func inOwnModule(t target, dir string) (target, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return target{}, words.Refuse("%s: %v", t.name, err)
	}
	here, err := os.Getwd()
	if err != nil {
		return target{}, words.Refuse("working directory: %v", err)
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

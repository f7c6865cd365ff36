package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"
)

// program builds a program of this module as users do, without cgo or the race detector, and returns its path. All
// tests share the binary, and it is removed when they finish.
func program(pkg string) (string, error) {
	gorun, err := exec.LookPath("gorun") // the copy of the test binary that TestMain installed
	if err != nil {
		return "", err
	}
	path := filepath.Join(filepath.Dir(gorun), "programs", filepath.Base(pkg))
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path, err
	}
	// Concurrent tests may each build the program. The rename keeps them from seeing a partial file.
	dir, err := os.MkdirTemp(filepath.Dir(gorun), "build-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	built := filepath.Join(dir, filepath.Base(path))
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", built, "./"+pkg)
	build.Dir = "../.."
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	return path, os.Rename(built, path)
}

// provide PACKAGE... links programs of this module into the script's directory.
func provide(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: provide PACKAGE...")
	}
	for _, pkg := range args {
		path, err := program(pkg)
		ts.Check(err)
		ts.Check(os.Symlink(path, ts.MkAbs(filepath.Base(pkg))))
	}
}

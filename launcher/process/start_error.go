package process

import (
	"bufio"
	"bytes"
	"cmp"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/words"
)

// startError explains why a program could not be started. The system's errors mislead: a missing interpreter looks
// like a missing program, and a noexec mount like a lack of permission. file is the path that was executed, and
// name is the name to display.
func startError(file, name, dir string, err error) error {
	if dir != "" {
		if _, missing := os.Stat(dir); missing != nil {
			return fmt.Errorf("working directory %s: %w", dir, words.Reason(missing))
		}
	}
	why := ""
	switch {
	case errors.Is(err, syscall.ENOENT), errors.Is(err, syscall.ENOEXEC):
		why = formatProblem(file, name)
	case errors.Is(err, syscall.EACCES):
		why = forbidden(file)
	case errors.Is(err, syscall.ETXTBSY):
		why = "it is being written: try again when that is done"
	case errors.Is(err, syscall.EAGAIN):
		why = "this user's process limit is reached: raise ulimit -u, or lower -np"
	}
	if why == "" {
		return err
	}
	return fmt.Errorf("%s: %s", name, why)
}

// formatProblem explains why a file has no usable executable format or interpreter. It returns "" if the reason is
// unknown.
func formatProblem(file, name string) string {
	f, err := os.Open(file)
	if err != nil {
		return "" // keep the system's error
	}
	defer func() { _ = f.Close() }() // read-only
	head, err := bufio.NewReader(io.LimitReader(f, 4096)).Peek(4096)
	if err != nil && !errors.Is(err, io.EOF) {
		return ""
	}
	line, _, _ := bytes.Cut(head, []byte("\n"))
	switch {
	case len(head) == 0:
		return "it is empty"
	case bytes.HasPrefix(head, []byte("#!")):
		return interpreter(string(line[2:]), name)
	case bytes.HasPrefix(head, []byte(elf.ELFMAG)):
		return foreignProgram(f)
	case bytes.HasPrefix(head, []byte("MZ")):
		return "it is a program for Windows: build it for " + runtime.GOOS
	case bytes.HasPrefix(head, []byte{0xcf, 0xfa, 0xed, 0xfe}), bytes.HasPrefix(head, []byte{0xca, 0xfe, 0xba, 0xbe}):
		return "it is a program for macOS: build it for " + runtime.GOOS
	}
	return "it has no first line that names its interpreter: add one, such as #!/bin/sh, or pass the interpreter: gorun " +
		words.Quote([]string{cmp.Or(InterpreterOf(name), "sh"), name})
}

// FromWindows returns an explanation if a script's #! line has a Windows line ending, and "" otherwise. Call it
// before starting the script: with #!/usr/bin/env the start succeeds, and env prints its own error.
func FromWindows(file, name string) string {
	f, err := os.Open(file)
	if err != nil {
		return "" // many programs are executable but not readable
	}
	defer func() { _ = f.Close() }() // read-only
	line, err := bufio.NewReader(io.LimitReader(f, 4096)).ReadString('\n')
	if line, script := strings.CutPrefix(line, "#!"); err == nil && script && strings.HasSuffix(line, "\r\n") {
		return interpreter(strings.TrimSuffix(line, "\n"), name)
	}
	return ""
}

// interpreter returns the problem with a script's #! line, or "" if there is none.
func interpreter(line, name string) string {
	named := strings.Fields(line)
	if len(named) == 0 {
		return "its first line names no interpreter after #!"
	}
	if strings.HasSuffix(line, "\r") {
		return fmt.Sprintf("it has Windows line endings, so its first line asks for %q: run sed -i 's/\\r$//' %s",
			named[len(named)-1]+"\r", words.Quote([]string{name}))
	}
	if _, err := os.Stat(named[0]); err != nil {
		return fmt.Sprintf("its interpreter %s: %v: install it, or name another in its first line", named[0], words.Reason(err))
	}
	return ""
}

// foreignProgram returns why an ELF executable can't run on this host, or "" if it finds no reason.
func foreignProgram(f *os.File) string {
	e, err := elf.NewFile(f)
	if err != nil {
		return "it is damaged: " + err.Error()
	}
	defer func() { _ = e.Close() }() // read-only
	own := map[string]elf.Machine{
		"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64, "386": elf.EM_386, "arm": elf.EM_ARM,
		"riscv64": elf.EM_RISCV, "ppc64le": elf.EM_PPC64, "s390x": elf.EM_S390,
	}
	if e.Machine != own[runtime.GOARCH] {
		return fmt.Sprintf("it is a program for another CPU architecture (%v): build it for %s", e.Machine, runtime.GOARCH)
	}
	for _, p := range e.Progs {
		if p.Type != elf.PT_INTERP {
			continue
		}
		loader, err := io.ReadAll(io.LimitReader(p.Open(), 4096))
		path := strings.TrimRight(string(loader), "\x00")
		if _, missing := os.Stat(path); err == nil && missing != nil {
			return fmt.Sprintf("it was built for another system, and its loader %s is missing here: build it here, or without shared libraries", path)
		}
	}
	return ""
}

// forbidden returns why permission to execute a file was denied.
func forbidden(file string) string {
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return "" // keep the system's error
	}
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "one of its parent directories is not accessible"
	case err != nil:
		return ""
	case info.IsDir():
		return "it is a directory"
	case info.Mode()&0o111 == 0:
		return "it is not executable: chmod +x it"
	case MountedNoexec(file):
		return filepath.Dir(file) + " is mounted noexec, so no program can run there: move it to another directory"
	}
	return "this user may not execute it, or its interpreter: ls -l " + file
}

// scripts maps file extensions to interpreters.
var scripts = map[string]string{".py": "python3", ".sh": "sh", ".pl": "perl", ".rb": "ruby", ".jl": "julia", ".R": "Rscript", ".js": "node"}

// InterpreterOf returns the likely interpreter for a file, or "" if the file doesn't look like a script.
func InterpreterOf(file string) string { return scripts[filepath.Ext(file)] }

package build

import (
	"fmt"
	gobuild "go/build"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// checkExecutableDir returns an error if a program built in folder could not be executed there.
func checkExecutableDir(folder string) error {
	if !process.MountedNoexec(folder) {
		return nil
	}
	return words.Refuse("%s is mounted noexec, so a program built there can't run: "+
		"choose another directory, as in TMPDIR=$HOME gorun ...", filepath.Dir(folder))
}

// buildRemedy returns advice for a go build error that is caused by the machine rather than the program. It returns
// "" for other lines.
func buildRemedy(line string) string {
	if strings.Contains(line, "no space left on device") {
		return ": free some space, or set TMPDIR to another directory"
	}
	for _, cache := range []string{"build cache is required", "failed to initialize build cache", "module cache not found", "could not create module cache"} {
		if strings.Contains(line, cache) {
			return ": set HOME to a writable directory, or set GOCACHE and GOMODCACHE"
		}
	}
	return ""
}

// notInPath returns the error for a file in the working directory that was named without "./".
func notInPath(program string) error {
	if interpreter := process.InterpreterOf(program); interpreter != "" {
		return words.Refuse("%s: name its interpreter too: gorun %s %s", program, interpreter, program)
	}
	return words.Refuse("%s: not in PATH; to run the file in this directory, use ./%s", program, program)
}

// notFound returns the error for a program name that matches nothing. For "python", it suggests python3 if that is
// installed, because many systems have only the latter.
func notFound(program string) error {
	if _, err := exec.LookPath("python3"); program == "python" && err == nil {
		return words.Refuse("python: not in PATH, but python3 is: type gorun python3 ...")
	}
	return words.Refuse("%s: no such file, Go package or program in PATH", program)
}

// siblingsHint explains an undefined name in a .go file whose package has other files, which the
// build has left out. In other cases it returns "".
func (t target) siblingsHint(program, output string) string {
	missing := strings.Contains(output, " undefined") || strings.Contains(output, "function main is undeclared")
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

// untidyLines match go build's errors for a module that is missing from go.mod or go.sum. They leave out the go get
// command that go build suggests. That command fails for a module that is replaced by a directory, and it names
// only one of possibly many missing packages.
var untidyLines = []*regexp.Regexp{
	regexp.MustCompile(`(missing go\.sum entry .*?)(?: \(imported by .*\))?; to add`),
	regexp.MustCompile(`(no required module provides package \S+); to add`),
	regexp.MustCompile(`(module \S+ provides package \S+ and is replaced but not required); to add`),
	regexp.MustCompile(`(updates to go\.mod needed)`),
}

// untidy returns the first error in go build's output that go mod tidy would fix. It returns "" if there is
// none.
func untidy(output string) string {
	for line := range strings.Lines(output) {
		for _, pattern := range untidyLines {
			if found := pattern.FindStringSubmatch(line); found != nil {
				return found[1]
			}
		}
	}
	return ""
}

// where returns " in DIR" if go commands must run in another directory, and "" otherwise.
func (t target) where() string {
	if t.dir == "" {
		return ""
	}
	return " in " + t.dir
}

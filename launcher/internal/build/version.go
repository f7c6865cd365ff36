package build

import (
	"context"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

const (
	versionDigits = 12              // digits shown of a commit or a digest
	gitTimeout    = 2 * time.Second // timeout for asking git for a script's commit
)

// Version returns the program's commit, or its digest if it has no commit. For uncommitted changes it returns
// both, so that two modified runs can be told apart. file is the program as the user named it.
func (b Binary) Version(file string) string {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		file = b.Path
	}
	commit, modified, built := builtFrom(b.Path)
	if !built || commit == "" && strings.HasSuffix(file, ".go") { // go build records no commit for a single file
		commit, modified = checkedOut(file)
	}
	commit = commit[:min(len(commit), versionDigits)]
	if commit != "" && !modified {
		return commit
	}
	digestOf := checksum.Program // caches its results
	if b.Source || !built {
		digestOf = checksum.File
	}
	digest, err := digestOf(file)
	switch {
	case err != nil:
		return ""
	case commit != "":
		return commit + "-modified-" + digest[:versionDigits/2]
	}
	return "sha256:" + digest[:versionDigits]
}

// builtFrom returns the commit that go build recorded in a program. built reports whether it is a Go program.
func builtFrom(path string) (commit string, modified, built bool) {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return "", false, false
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	return commit, modified, true
}

// checkedOut returns the HEAD commit of the git repository that tracks file, or "" if none does.
func checkedOut(file string) (commit string, modified bool) {
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	git := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "--literal-pathspecs", "-C", filepath.Dir(file)}, args...)...)
		cmd.WaitDelay = gitTimeout
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	}
	if _, err := git("ls-files", "--error-unmatch", "--", filepath.Base(file)); err != nil {
		return "", false
	}
	commit, err := git("rev-parse", "HEAD")
	if err != nil {
		return "", false
	}
	changes, err := git("status", "--porcelain", "--untracked-files=no")
	return commit, changes != "" || err != nil
}

package launcher

import (
	"context"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/view"
)

const (
	codeDigits = 12              // digits shown of a commit or a digest
	gitWithin  = 2 * time.Second // timeout for asking git for a script's commit
)

// typed returns the program and its arguments as the user typed them, without a script's interpreter.
func (o *Options) typed() (program string, args []string) {
	if o.Learns { // Args is the ranks' subcommand, the model kind, and then the user's arguments
		return "learn " + o.Args[1], o.Args[2:]
	}
	if o.ProgramAt < len(o.Command) {
		return o.Command[o.ProgramAt], o.Command[o.ProgramAt+1:]
	}
	return o.Program, o.Args
}

// recordedArguments returns the program's arguments in the form in which checkpoints store them, to detect changes
// when a job resumes. Secrets are masked, so a new token does not count as a change. It returns "" for gorun's
// built-in programs, which compare their settings themselves.
func (o *Options) recordedArguments() string {
	if o.Checkpoint.Dir == "" || o.Own {
		return ""
	}
	arguments := map[string]string{}
	for _, s := range view.SettingsOf(o.Args) {
		arguments[s.Name] = s.Value
	}
	return control.EncodeArguments(arguments)
}

// described returns the job's command, settings, code version and hosts, which views (dashboards and notifiers)
// receive before the first step.
func (l *launch) described(started time.Time) view.Run {
	program, args := l.typed()
	run := view.Run{
		Job: l.job, User: l.User, Command: commandLine(l.Command), Program: program, Code: l.code, Settings: view.SettingsOf(args),
		Ranks: l.NP, Hosts: slices.Clone(l.sites.names), Started: started, Resumed: l.Checkpoint.Resume,
	}
	for _, s := range []struct {
		name, value string
		asked       bool
	}{
		{"np", strconv.Itoa(l.NP), true},
		{"scale-batch", "true", l.ScaleBatch},
		{"deterministic", "true", l.Deterministic},
		{"algorithm", l.Algorithm, l.Algorithm != ""},
		{"device", l.Device, l.Device != ""},
		{"on-nan", l.Guards.OnNaN, l.Guards.OnNaN != "" && l.Guards.OnNaN != control.OnNaNStop},
	} {
		if s.asked {
			run.Settings = append(run.Settings, view.Setting{Name: "gorun." + s.name, Value: s.value})
		}
	}
	return run
}

// codeVersion returns the program's commit, or its digest if it has no commit. For uncommitted changes it returns
// both, so that two modified runs can be told apart.
func (l *launch) codeVersion() string {
	if l.Own {
		return ""
	}
	file, _ := l.typed()
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		file = l.bin.path
	}
	commit, modified, built := builtFrom(l.bin.path)
	if !built || commit == "" && strings.HasSuffix(file, ".go") { // go build records no commit for a single file
		commit, modified = checkedOut(file)
	}
	if commit = commit[:min(len(commit), codeDigits)]; commit != "" && !modified {
		return commit
	}
	digestOf := checksum.Program // caches its results
	if l.bin.source || !built {
		digestOf = checksum.File
	}
	digest, err := digestOf(file)
	switch {
	case err != nil:
		return ""
	case commit != "":
		return commit + "-modified-" + digest[:codeDigits/2]
	}
	return "sha256:" + digest[:codeDigits]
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
	ctx, cancel := context.WithTimeout(context.Background(), gitWithin)
	defer cancel()
	git := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "--literal-pathspecs", "-C", filepath.Dir(file)}, args...)...)
		cmd.WaitDelay = gitWithin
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

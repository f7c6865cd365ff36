package launcher

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Adopt uses the paths and settings of a training platform, such as SageMaker, as defaults for flags that the user
// did not pass. given reports whether a flag was passed. Adopt returns a line that describes the defaults, or "" if
// no platform was detected.
func (o *Options) Adopt(p platform.Places, given func(flag string) bool) (found string) {
	var all []string
	if len(p.Channels) > 0 {
		all = append(all, "channels "+strings.Join(slices.Sorted(maps.Keys(p.Channels)), ", "))
	}
	if names := o.adoptSettings(p.Settings); len(names) > 0 {
		all = append(all, "flags "+strings.Join(names, " ")) // values may be secrets
	}
	c := &o.Checkpoint
	if p.Checkpoint != "" && !given("checkpoint") && !o.Gang {
		c.Dir, c.OnPlatform, c.Implied = p.Checkpoint, true, !given("resume")
		c.Resume = c.Resume || c.Implied
		all = append(all, "checkpoints in "+c.Dir)
	}
	if p.TensorBoard != "" && !given("tensorboard") {
		o.Views.TensorBoard = p.TensorBoard
		all = append(all, "TensorBoard in "+p.TensorBoard)
	}
	if p.Model != "" {
		all = append(all, "model directory "+p.Model)
	}
	if o.adoptGrace(p, given("grace")) {
		all = append(all, o.Grace.String()+" to save after SIGTERM")
	}
	if p.Platform == "" {
		return ""
	}
	return words.Line(p.Platform + ": " + strings.Join(all, " · "))
}

// adoptGrace derives the stop deadline and o.Grace from the platform's time between SIGTERM and SIGKILL. given
// reports whether the user passed --grace. adoptGrace reports whether it set o.Grace.
func (o *Options) adoptGrace(p platform.Places, given bool) bool {
	grace := p.Grace
	switch {
	case p.SlurmJob != "" && !o.Detach: // Slurm's deadline depends on why the signal was sent
		o.slurm = newSlurmJob(p.SlurmJob, o.Environ)
		grace = cmp.Or(grace, o.slurm.killWait)
	case grace > 0 && given: // the platform's grace may be only a default, so a longer --grace wins
		o.Deadline = max(lessMargin(grace), o.Grace)
	default:
		o.Deadline = lessMargin(grace)
	}
	if o.slurm == nil && !o.Detach { // this sets no deadline, because a signal may also be a user's early warning
		grace = cmp.Or(grace, o.adoptTimeLimit())
	}
	if grace == 0 || given {
		return false
	}
	o.Grace = lessMargin(grace)
	return true
}

// adoptSettings adds a platform's hyperparameters to the program's arguments as --name=value flags, unless they are
// already there. It returns the added flags' names.
func (o *Options) adoptSettings(settings map[string]string) (names []string) {
	own := o.Args
	if end := slices.Index(own, "--"); end >= 0 {
		own = own[:end]
	}
	var flags []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if !slices.ContainsFunc(own, func(arg string) bool {
			typed, _, _ := strings.Cut(arg, "=")
			return typed == "-"+name || typed == "--"+name
		}) {
			names, flags = append(names, "--"+name), append(flags, "--"+name+"="+settings[name])
		}
	}
	at := 0 // Go's flag package stops at the first non-flag argument
	if build.IsInterpreter(o.Program) {
		at = len(own)
	}
	o.Args = slices.Concat(o.Args[:at], flags, o.Args[at:])
	return names
}

// maxFailureBytes is Kubernetes' limit on a termination message. SageMaker shows the first 1,024 characters.
const maxFailureBytes = 4096

// writeFailure writes the root cause of a failure to the file that the platform displays. The file is written in
// place, because Kubernetes mounts it.
func writeFailure(v job.Verdict, file string) error {
	line := v.Line()
	if v.Job == "" {
		line = words.Line(v.Cause.Detail)
	}
	text := strings.Join(append([]string{line}, v.Cause.Stderr...), "\n") + "\n"
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.ToValidUTF8(text[:min(len(text), maxFailureBytes)], "")), 0o644)
}

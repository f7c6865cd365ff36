package launcher

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Adopt takes a platform's places for the flags that were not given. It returns what it has found,
// as a line; "" where no platform has places.
func (o *Options) Adopt(p platform.Places, given func(flag string) bool) (found string) {
	var all []string
	if len(p.Channels) > 0 {
		all = append(all, "channels "+strings.Join(slices.Sorted(maps.Keys(p.Channels)), ", "))
	}
	if names := o.adoptSettings(p.Settings); len(names) > 0 {
		all = append(all, "flags "+strings.Join(names, " ")) // values may be secrets
	}
	if c := &o.Checkpoint; p.Checkpoint != "" && !given("checkpoint") && !o.Gang {
		c.Dir, c.Resume = p.Checkpoint, c.Resume || !given("resume")
		all = append(all, "checkpoints in "+c.Dir)
	}
	if p.TensorBoard != "" && !given("tensorboard") {
		o.Views.TensorBoard = p.TensorBoard
		all = append(all, "TensorBoard in "+p.TensorBoard)
	}
	if p.Model != "" {
		all = append(all, "place for the model "+p.Model)
	}
	if o.adoptGrace(p, given("grace")) {
		all = append(all, o.Grace.String()+" to save after SIGTERM")
	}
	if p.Platform == "" {
		return ""
	}
	return words.Line(p.Platform + ": " + strings.Join(all, " · "))
}

// adoptGrace takes over the time between SIGTERM and SIGKILL, and reports whether it has set Grace.
func (o *Options) adoptGrace(p platform.Places, given bool) bool {
	grace := p.Grace
	switch {
	case p.SlurmJob != "" && !o.Detach: // whose deadline depends on why the signal was sent
		o.slurm = newSlurmJob(p.SlurmJob, o.Environ)
		grace = cmp.Or(grace, o.slurm.killWait)
	case grace > 0 && given: // the platform's grace may be only a default, so a longer --grace counts
		o.Deadline = max(lessMargin(grace), o.Grace)
	default:
		o.Deadline = lessMargin(grace)
	}
	if grace == 0 || given {
		return false
	}
	o.Grace = lessMargin(grace)
	return true
}

// adoptSettings gives the program the flags that its arguments lack, and names them.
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
	at := 0 // Go's flags end at the first other argument
	if _, interprets := interpreters[strings.TrimRight(filepath.Base(o.Program), "0123456789.")]; interprets {
		at = len(own)
	}
	o.Args = slices.Concat(o.Args[:at], flags, o.Args[at:])
	return names
}

// mostFailure is what Kubernetes keeps of a container's last words. SageMaker shows the first 1,024 characters.
const mostFailure = 4096

// writeFailure leaves the first cause of a failure where a platform shows it. The file is
// written in its place, because Kubernetes has mounted it.
func writeFailure(v job.Verdict, file string) error {
	line := v.Line()
	if v.Job == "" {
		line = words.Line(v.Cause.Detail)
	}
	text := strings.Join(append([]string{line}, v.Cause.Stderr...), "\n") + "\n"
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.ToValidUTF8(text[:min(len(text), mostFailure)], "")), 0o644)
}

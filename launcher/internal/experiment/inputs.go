// Package experiment finds the inputs, other than its arguments, that tell a job's restart from another experiment.
//
// An input must not change between restarts, or the job would train from the beginning. That rules out the inherited
// environment, and any file that the program might write.
package experiment

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/view"
)

var (
	configFormat = regexp.MustCompile(`(?i)\.(ya?ml|toml|ini|cfg|conf|gin|jsonnet)$`)
	configName   = regexp.MustCompile(`(?i)(^|[-_.])(c|conf|config|configuration|cfg|hparams|settings|deepspeed|flagfile)($|[-_.])`)
	outputName   = regexp.MustCompile(`(?i)^o$|(^|[-_.])(out|save|dump|write|export|log|result|report|metric|stat|summary|progress)`)
	// systemVariable matches variables that describe where or how a job runs, which may change when it restarts.
	systemVariable = regexp.MustCompile(`^(SLURM|PBS|LSB|SGE|JOB|NCCL|GLOO|CUDA|OMP|AWS|LD|SSH|XDG|KRB5\w*|PATH|PYTHONPATH|PWD|TMPDIR|RANK)(_|$)|` +
		`(^|_)(ADDR|PORT|IP|HOST|HOSTNAME|NODE|POD|JOB_?ID|RUN_ID|RESTART|SCRATCH|CACHE|DEBUG)(_|$)`)
)

// maxConfigBytes keeps a data set with a configuration file's name from being read.
const maxConfigBytes = 1 << 20

// Inputs returns a value for each input of a command, by a name that users recognize. The inputs are the program,
// the configuration files among its arguments, and the variables of -x, whose names begin with "$". environ has the
// values of those that are given without one.
func Inputs(ctx context.Context, c build.Command, variables, environ []string) map[string]string {
	inputs := map[string]string{"the program": programDigest(ctx, c)}
	for _, s := range view.SettingsOf(c.Args) {
		for path := range strings.SplitSeq(s.Value, ",") {
			path = strings.TrimPrefix(path, "@") // argparse reads arguments from such a file
			if isConfig(s.Name, path) {
				sum, _ := checksum.File(path) // unreadable files count as equal
				inputs[filepath.Base(path)] += sum
			}
		}
	}
	for _, v := range variables {
		name, value, given := strings.Cut(v, "=")
		if !given {
			value, _ = envlist.Lookup(environ)(name)
		}
		if !systemVariable.MatchString(name) {
			inputs["$"+name] = view.Masked([]string{name + "=" + value})[0]
		}
	}
	return inputs
}

// isConfig reports whether the value of a flag is the path of a configuration file.
func isConfig(flag, path string) bool {
	if outputName.MatchString(flag) || outputName.MatchString(filepath.Base(path)) && !configName.MatchString(flag) {
		return false
	}
	if !configFormat.MatchString(path) && !configName.MatchString(flag) && !configName.MatchString(filepath.Base(path)) {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxConfigBytes
}

// programDigest returns text that changes with the program's code, including the code that it imports.
func programDigest(ctx context.Context, c build.Command) string {
	var own string
	_, missing := os.Stat(c.Program)
	_, notInPath := exec.LookPath(c.Program)
	switch script := build.ScriptIndex(c.Program, c.Args); {
	case script >= 0:
		own, _ = checksum.File(c.Args[script]) // the interpreter reports an unreadable script
	case c.Module, build.IsInterpreter(c.Program), missing != nil && notInPath == nil: // installed software may differ between hosts
		own = filepath.Base(c.Program)
	default:
		own = build.Digest(ctx, c.Program, c.Args)
	}
	return own + pythonDigest(c)
}
